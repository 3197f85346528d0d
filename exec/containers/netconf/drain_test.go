package netconf

import (
	"net"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"skep/store/needs"
)

func TestAwaitRead_WaitsForASlowServerButNotForAHungOne(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ arrives, isRead, want time.Duration }{
		{want: drainDelay},
		{isRead: 450 * ms, want: 600 * ms},
		{arrives: 50 * ms, isRead: 450 * ms, want: 600 * ms},
		{isRead: time.Hour, want: readWait},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			awaitRead(func() bool { return c.arrives <= time.Since(began) && time.Since(began) < c.isRead }, nil)
			if got := time.Since(began); got != c.want {
				t.Errorf("%+v: waited for %v", c, got)
			}
		})
	}
}

func TestHasUnreadRequests_CountsOnlyWhatAServerHasYetToRead(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	needs.Root(t)
	runtime.LockOSThread() // the thread ends with the test, and so does its namespace
	must(unix.Unshare(unix.CLONE_NEWNET))
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	must(err)
	defer unix.Close(fd)
	loopback, err := unix.NewIfreq("lo")
	must(err)
	loopback.SetUint16(unix.IFF_UP)
	must(unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, loopback))
	expect := func(what string, want bool) {
		t.Helper()
		for end := time.Now().Add(10 * time.Second); hasUnreadRequests(unix.Gettid()) != want; {
			if time.Now().After(end) {
				t.Fatalf("with %s: want %v", what, want)
			}
		}
	}

	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	must(err)
	defer client.Close()
	expect("a connection to accept", true)
	server, err := l.Accept()
	must(err)
	defer server.Close()
	_, err = server.Write([]byte("!"))
	must(err)
	expect("a client that does not read", false)
	_, err = client.Write([]byte("?"))
	must(err)
	expect("a request", true)
	_, err = server.Read(make([]byte, 1))
	must(err)
	expect("a request that is read", false)
}

func TestListsUnsentData(t *testing.T) {
	const heading = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n"
	for name, tt := range map[string]struct {
		queues, retransmissions string
		want                    bool
	}{
		"a slow client":       {queues: "0002F000:00000000", retransmissions: "00000000", want: true},
		"only the FIN":        {queues: "00000001:00000000", retransmissions: "00000000"},
		"unread data":         {queues: "00000000:00000200", retransmissions: "00000000"},
		"a peer that is gone": {queues: "00000200:00000000", retransmissions: "00000005"},
	} {
		table := heading + "   0: 0500000A:0050 0740FEA9:C350 04 " + tt.queues + " 01:00000014 " + tt.retransmissions + " 0 0 0\n"
		if got := listsUnsentData(table); got != tt.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
