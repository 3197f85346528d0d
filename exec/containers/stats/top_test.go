package stats

import (
	"strings"
	"testing"
)

func TestPsColumns_AreThoseOfPsOrAnError(t *testing.T) {
	const (
		full = "uid pid ppid c stime tty time cmd"
		user = "user pid %cpu %mem vsz rss tty stat start time command"
	)
	for args, want := range map[string]string{
		"": full, "-ef": full, "-e -f": full,
		"aux": user, "-aux": user, "auxww": user,
		"-e": "pid tty time cmd", "-A": "pid tty time cmd", "ax": "pid tty stat time command",
		"-eopid,user": "pid user", "-eo pid,user": "pid user", "axo pid,user": "pid user", "-o pid -o user": "pid user",
		"-o": "error", "-o pid,colour": "error", "-u root": "error", "-eL": "error", "-efL": "error", "-f -o pid": "error", "--forest": "error", "axe": "error",
	} {
		columns, err := psColumns(args)
		got := strings.Join(columns, " ")
		if err != nil {
			got = "error"
		}
		if got != want {
			t.Errorf("%q: got %q, %v; want %q", args, columns, err, want)
		}
	}
}
