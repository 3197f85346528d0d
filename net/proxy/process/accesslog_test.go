package process_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"skep/net/proxy"
	"skep/net/proxy/process"
	pt "skep/net/proxy/proxytest"
)

func request(n int) proxy.Request {
	return proxy.Request{Sequence: uint64(n), Time: time.Unix(int64(n), 0), Method: "GET", Path: "/", Status: 200 + n%2*302}
}

func TestLog_KeepsTheNewestWithinItsLimit(t *testing.T) {
	const limit, last = 64 << 10, 5000
	dir := filepath.Join(t.TempDir(), "log")
	var l *process.RequestLog
	for n := 1; n <= last; {
		l = process.NewRequestLog(dir)
		l.Limit(limit)
		var lines []byte
		for range 500 {
			r := request(n)
			lines = r.AppendLine(lines)
			n++
		}
		l.Append(append(lines, "torn by a crash"...))
	}
	var size int64
	for _, e := range pt.Must(os.ReadDir(dir)) {
		size += pt.Must(e.Info()).Size()
	}
	if size > limit || size < limit*3/4 || l.Err() != nil {
		t.Errorf("%d bytes, %v", size, l.Err())
	}
	all := pt.Must(l.Read(t.Context(), process.RequestQuery{Most: last, Match: func(*proxy.Request) bool { return true }}, []proxy.Request{request(last), request(last + 1)}))
	pt.Equal(t, "without gaps and duplicates", all[0].Sequence+uint64(len(all))-1, last+1)
	pt.Equal(t, "from several segments", len(all) > 1000, true)
	failed := pt.Must(l.Read(t.Context(), process.RequestQuery{Until: time.Unix(4500, 0), Most: 2, Match: func(r *proxy.Request) bool { return r.Status == 502 }}, nil))
	pt.Equal(t, "selected", [2]uint64{failed[0].Sequence, failed[1].Sequence}, [2]uint64{4497, 4499})
	l.Limit(0)
	pt.Equal(t, "files without a log", len(pt.Must(os.ReadDir(dir))), 0)
}
