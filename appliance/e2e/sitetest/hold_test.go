package sitetest

import (
	"fmt"
	"strings"
	"testing"
)

const (
	diaryPage = "https://diary.lan/note"
	// diary has one replica, which notes each request in its volume, and takes a second to start.
	diary = "service create -q -d --no-resolve-image --name diary --mount src=diary,dst=/data -e DELAY=1s --update-monitor 1ms " +
		"--rollback-monitor 1ms -l skep.http.host=diary.lan -l skep.http.port=8080 -l skep.http.tls=internal app"
)

func TestSites_HoldRequestsWhileTheOnlyTaskIsReplaced(t *testing.T) {
	for event, failures := range replaceOnlyTask(t) {
		if len(failures) > 0 {
			t.Errorf("%d requests failed in %s: %q", len(failures), event, failures[:min(5, len(failures))])
		}
	}
}

// BenchmarkOnlyTask counts the requests that fail.
func BenchmarkOnlyTask(b *testing.B) {
	for b.Loop() {
		failed := 0
		for _, failures := range replaceOnlyTask(b) {
			failed += len(failures)
		}
		b.ReportMetric(float64(failed), "failed")
	}
}

// replaceOnlyTask returns the requests that failed, by what happened to the task meanwhile. Each of the others must
// have reached a task exactly once.
func replaceOnlyTask(tb testing.TB) map[string][]string {
	tb.Helper()
	r := newRig(tb, 0)
	r.form("m1", "w1")
	r.skep("http enable " + r.authority())
	r.docker("volume create -d skep -o copies=1 diary")
	r.skep("volume move diary m1")
	r.docker(diary)
	r.await(`diary:8080 +1 `, func() string { return r.skep("http ls") })
	r.roots.AppendCertsFromPEM([]byte(r.skep("http ca")))
	for _, at := range r.addresses() {
		r.awaitPage(at, "https://diary.lan/", " 200 ")
	}
	l, failures, served := r.startLoad(diaryPage), map[string][]string{}, 0
	during := func(event string, do func()) {
		do()
		var answers int
		answers, failures[event] = l.take(r)
		served += answers - len(failures[event])
		tb.Logf("%s: %d of %d requests failed", event, len(failures[event]), answers)
	}
	during("an update", func() {
		r.docker("service update -d --no-resolve-image --env-add NAME=second diary")
		r.awaitPage(r.manager.Addr, "https://diary.lan/", " 200 name=second")
		r.awaitUpdate("diary", "completed")
	})
	during("an update that crashes", func() {
		r.docker(badRelease + "CRASH=1 diary")
		r.awaitUpdate("diary", "rollback_completed")
	})
	during("a move", func() {
		r.skep("volume move diary w1")
		r.awaitDiaryOn("w1")
	})
	during("a drain", func() {
		r.docker("node update --availability drain w1")
		r.awaitDiaryOn("m1")
	})
	l.stop()
	r.expect(fmt.Sprintf(" 200 %d notes", served+l.answers-len(l.failures)), r.get(r.manager.Addr, "https://diary.lan/notes"))
	return failures
}

func (r *rig) awaitDiaryOn(node string) {
	r.tb.Helper()
	r.await("^"+node+" Running", func() string {
		return strings.ReplaceAll(r.docker("service ps -f desired-state=running --format {{.Node}},{{.CurrentState}} diary"), ",", " ")
	})
}
