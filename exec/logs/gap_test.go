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

func TestRead_WarnsOfFilesThatWereDeletedForRoom(t *testing.T) {
	dir := t.TempDir()
	put := func(name string, fromNow time.Duration) {
		write(t, dir, name, time.Now().Add(fromNow).UTC().Format("2006-01-02T15:04:05.000000000Z")+" stdout F "+name+"\n")
	}
	expect := func(q logline.Query, want string) {
		t.Helper()
		var got []string
		for l, err := range logs.Read(t.Context(), dir, q, nil) {
			got = append(got, strings.Fields(string(must(l, err).Text))[0])
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%+v: got %q, want %q", q, got, want)
		}
	}
	all := both(logline.Query{Tail: -1})
	put("log.2", -5*time.Hour)
	put("log.1", -3*time.Hour)
	put("log", -time.Hour)
	expect(all, "log.2 log.1 log")
	if err := logs.Rotated([]logs.Local{{Dir: dir, Trimmed: func() {}}})[0].Drop(t.Context()); err != nil {
		t.Fatal(err)
	}
	expect(all, "warning: log.1 log")
	expect(both(logline.Query{Tail: 1}), "log")
	expect(both(logline.Query{Tail: -1, Since: time.Now().Add(-2 * time.Hour)}), "log")
	expect(logline.Query{Tail: -1, Stdout: true}, "log.1 log")

	put("log.1", time.Hour) // the rotation would have deleted that file by now
	put("log", 2*time.Hour)
	expect(all, "log.1 log")
}
