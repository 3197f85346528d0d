package guestagent

import (
	"bytes"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"skep/net/link/linktest"
	"skep/store/needs"
)

func TestMain(m *testing.M) { linktest.Main(m) }

// port is a host that sends each text by a connection of its own.
type port struct {
	texts []string
	reads int
	bytes.Buffer
}

func (p *port) Read(b []byte) (int, error) {
	p.reads++
	if len(p.texts) == 0 || p.texts[0] == "" {
		p.texts = p.texts[min(1, len(p.texts)):]
		return 0, io.EOF
	}
	n := copy(b, p.texts[0])
	p.texts[0] = p.texts[0][n:]
	return n, nil
}

func TestAgent_AnswersTheHost(t *testing.T) {
	var ended []string
	var clock time.Time
	mounts := []string{"/var", "/var/mnt"}
	a := Agent{
		Version: "1.2", Interfaces: func() []string { return []string{"gone", "lo"} }, Mounts: func() []string { return mounts },
		SetTime: func(to time.Time) error { clock = to; return nil },
		Trim: func(dir string) (uint64, error) {
			if mounts = nil; dir != "/var" { // nothing is left to freeze
				return 0, unix.EOPNOTSUPP
			}
			return 4096, nil
		},
		PowerOff: func() { ended = append(ended, "off") }, Reboot: func() { ended = append(ended, "reboot") },
	}
	steps := []struct{ request, answer string }{
		{`{"execute": "guest-pi`, ""},
		{`{"execute":"guest-sync","arguments":{"id":9007199254740993}}`, `{"return":9007199254740993}`},
		{"{\"half\xff" + `{"execute":"guest-sync-delimited","arguments":{"id":7}}`, "\xff" + `{"return":7}`},
		{`{"execute":"guest-ping","id":"}\""}`, `{"id":"}\"","return":{}}`},
		{`{"execute":"guest-info"}`, `{"enabled":true,"name":"guest-shutdown","success-response":false}`},
		{`{"execute":"guest-network-get-interfaces"}`, `{"return":[{"ip-addresses":[{"ip-address":"127.0.0.1","ip-address-type":"ipv4","prefix":8}`},
		{`{"execute":"guest-get-host-name"}`, `{"return":{"host-name":"`},
		{`{"execute":"guest-get-osinfo"}`, `"pretty-name":"Skep 1.2"`},
		{`{"execute":"guest-exec","arguments":{"path":"x"}}`, `"class":"CommandNotFound"`},
		{`{"execute":"guest-ping","id":"` + strings.Repeat("x", maxRequest) + `"}`, `"class":"GenericError"`},
		{`{"execute":"guest-set-time","arguments":{"time":1700000000000000001}}`, `{"return":{}}`},
		{`{"execute":"guest-fstrim"}`, `[{"minimum":0,"path":"/var","trimmed":4096},{"error":"operation not supported","path":"/var/mnt"}]`},
		{`{"execute":"guest-fsfreeze-freeze"}`, `{"return":0}`},
		{`{"execute":"guest-fstrim"}`, "are frozen"},
		{`{"execute":"guest-fsfreeze-status"}`, `{"return":"frozen"}`},
		{`{"execute":"guest-shutdown","arguments":{"mode":"sleep"}}`, "must be powerdown, halt or reboot"},
		{`{"execute":"guest-shutdown"} {"execute":"guest-shutdown","arguments":{"mode":"reboot"}}`, ""},
		{`{"execute":"guest-fsfreeze-status"}`, `{"return":"thawed"}`},
	}
	var host port
	for _, s := range steps {
		host.texts = append(host.texts, s.request)
	}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_ = a.serve(ctx, &host)
	})
	for _, s := range steps {
		if s.answer == "" {
			continue
		}
		if got, _ := host.ReadString('\n'); !strings.Contains(got, s.answer) {
			t.Errorf("%.80s is answered by %q; want %s", s.request, got, s.answer)
		}
	}
	if clock.UnixNano() != 1700000000000000001 {
		t.Errorf("the clock was set to %v", clock)
	}
	if host.Len() > 0 || host.reads > 300 || strings.Join(ended, " ") != "off reboot" {
		t.Errorf("further answers %q, %d reads in a minute, shutdowns %q", host.String(), host.reads, ended)
	}
}

func TestFreezer_ThawsByItself(t *testing.T) {
	needs.Root(t)
	needs.Root(t)
	image, dir := filepath.Join(t.TempDir(), "image"), t.TempDir()
	for _, args := range [][]string{{"mkfs.ext4", "-q", image, "4M"}, {"mount", "-o", "loop", image, dir}} {
		if out, err := exec.CommandContext(t.Context(), needs.Program(t, args[0]), args[1:]...).CombinedOutput(); err != nil {
			needs.Extra(t, "a file system on a loop device is missing: %v: %s", err, out)
		}
	}
	defer func() { _ = unix.Unmount(dir, 0) }()
	f := freezer{limit: 100 * time.Millisecond}
	defer f.thaw()
	if _, err := f.freeze([]string{dir + "/missing", dir}); err == nil || f.status() != "thawed" {
		t.Errorf("a missing mount: %v, %s", err, f.status())
	}
	began := time.Now()
	if n, err := f.freeze([]string{"/proc", dir, dir}); n != 1 || err != nil {
		t.Fatalf("froze %d: %v", n, err)
	}
	if err := os.WriteFile(dir+"/file", nil, 0o600); err != nil || time.Since(began) < f.limit || f.status() != "thawed" {
		t.Errorf("wrote after %v, %s: %v", time.Since(began), f.status(), err)
	}
}
