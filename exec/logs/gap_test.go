package logs_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"skep/exec/logline"
	"skep/exec/logs"
)

func TestRead_FollowWarnsOfAGap(t *testing.T) {
	for name, tt := range map[string]struct {
		files []string      // those that are left after the reader's file was deleted
		later time.Duration // how long after that they begin
		want  string
	}{
		"behind all files":     {files: []string{"log.1", "log"}, want: "first warning: log.1 log"},
		"behind the only file": {files: []string{"log"}, later: time.Hour, want: "first warning: log"},
		"keeps up with it":     {files: []string{"log"}, want: "first log"},
	} {
		dir := t.TempDir()
		write(t, dir, "log", rec(1, "stdout", "F", "first"))
		stamp := time.Now().Add(tt.later).UTC().Format("2006-01-02T15:04:05.000000000Z")
		ended := make(chan struct{})
		close(ended)
		var got []string
		for l, err := range logs.Read(t.Context(), dir, both(logline.Query{Tail: -1, Follow: true}), ended) {
			got = append(got, strings.Fields(string(must(l, err).Text))[0])
			if len(got) > 1 {
				continue
			}
			if err := os.Remove(filepath.Join(dir, "log")); err != nil {
				t.Fatal(err)
			}
			for _, file := range tt.files {
				write(t, dir, file, stamp+" stdout F "+file+"\n")
			}
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
