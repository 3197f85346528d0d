package apiclient

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestProgress_ShowsOnlyLongWork(t *testing.T) {
	for _, tt := range []struct {
		terminal bool
		takes    time.Duration
		want     string
	}{
		{false, time.Second, ""},
		{false, time.Minute, "Writing: 1 of 4 MiB, 25%\nWriting: 4 of 4 MiB, 100%\n"},
		{true, time.Second, "\rWriting: 1 of 4 MiB, 25%\rWriting: 4 of 4 MiB, 100%\n"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			p := &Progress{out: &out, terminal: tt.terminal, label: "Writing", total: 4 << 20, last: time.Now()}
			time.Sleep(tt.takes)
			p.Add(1 << 20)
			p.Add(3 << 20)
			p.End()
			p.End()
			if out.String() != tt.want {
				t.Errorf("%+v: got %q", tt, out.String())
			}
		})
	}
}
