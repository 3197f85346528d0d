package logs

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"skep/exec/logline"
)

func TestSurplus(t *testing.T) {
	now := time.Now()
	run := func(id, service string, ago, long time.Duration, size int64) entry {
		return entry{Size: size, Task: logline.Task{ID: id, Service: service, Started: now.Add(-ago - long), Ended: now.Add(-ago)}}
	}
	loop := []entry{run("cause", "a", 9*time.Hour, time.Hour, 1)}
	for i := range maxPerService {
		loop = append(loop, run(strconv.Itoa(i), "a", time.Duration(i)*time.Second, time.Second, 1))
	}
	for name, tt := range map[string]struct {
		all   []entry
		limit int64
		want  []string
	}{
		"by age":                             {[]entry{run("old", "a", maxAge+1, 0, 1), run("new", "a", maxAge, 0, 1)}, maxSize, []string{"old"}},
		"a crash loop keeps its cause":       {loop, maxSize, []string{"999"}},
		"the largest service pays":           {[]entry{run("quiet", "a", 3, 0, 1), run("b1", "b", 2, 0, maxSize/2), run("b2", "b", 1, 0, maxSize/2)}, maxSize, []string{"b1"}},
		"a full disk takes the oldest first": {[]entry{run("a1", "a", 2, 0, 95), run("a2", "a", 1, 0, 5)}, 0, []string{"a1", "a2"}},
	} {
		if got := surplus(tt.all, tt.limit, now); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestLogs_OutlastARestartUntilTheyAreOld(t *testing.T) {
	root, now := t.TempDir(), time.Now()
	dir := filepath.Join(root, "kept")
	for id, text := range map[string]string{"t1": "2026-01-01T00:00:00Z stdout F boom\n", "silent": "", "../out": "x"} {
		from := t.TempDir()
		if err := os.WriteFile(filepath.Join(from, "log"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		labels := map[string]string{"com.docker.swarm.task.id": id, "com.docker.swarm.service.id": "s", "com.docker.swarm.task.name": "web.2." + id}
		if err := NewKept(dir, slog.Default()).Take(from, labels, now, now); err != nil {
			t.Fatal(err)
		}
	}
	l, got := NewKept(dir, slog.Default()), ""
	for line, err := range l.Read(t.Context(), "t1", logline.Query{Stdout: true, Follow: true, Tail: -1}) {
		if got += string(line.Text); err != nil {
			t.Fatal(err)
		}
	}
	if tasks := l.Of("s"); got != "boom\n" || len(tasks) != 1 || tasks[0].Slot != 2 {
		t.Errorf("got %q and %v", got, tasks)
	}
	err := l.Tidy(now.Add(maxAge + time.Second))
	if left, _ := filepath.Glob(root + "/*/*"); err != nil || len(left) > 0 || len(l.Of("s")) > 0 {
		t.Errorf("left %v, %v", left, err)
	}
}
