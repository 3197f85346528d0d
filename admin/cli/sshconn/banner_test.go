package sshconn

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestBanner_IsShownOnlyWhileALoginWaits(t *testing.T) {
	for loginTime, want := range map[time.Duration]string{bannerDelay / 2: "", time.Minute: "?[2Jvisit https://login.test/a\n"} {
		synctest.Test(t, func(t *testing.T) {
			var screen strings.Builder
			b := &banner{out: &screen}
			_, _ = io.WriteString(b, "\x1b[2Jvisit ")
			_, _ = io.WriteString(b, "https://login.test/a\r\n")
			time.Sleep(loginTime)
			synctest.Wait()
			_, _ = io.ReadAll(bannerEnder{stdout: strings.NewReader("marker"), banner: b})
			_, _ = io.WriteString(b, "an error of the remote command\n")
			time.Sleep(time.Hour)
			synctest.Wait()
			if screen.String() != want {
				t.Errorf("a login of %s shows %q, want %q", loginTime, screen.String(), want)
			}
		})
	}
}
