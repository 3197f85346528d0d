package nodefile_test

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"skep/admin/api"
)

func TestChange_RefusesWhatIsWrong(t *testing.T) {
	with(t, first, func(r *rig) {
		named := new(r.expand("os: {update_key: DIR/history}\n"))
		for want, c := range map[string]api.NodeFileChange{
			"exactly one of":            {Text: new(atOnce), Patch: new(atOnce)},
			"mine.yaml:2":               {Text: new("\nhostnme: a\n"), Name: "mine.yaml"},
			"the patch:1:14: log.level": {Patch: new("log: {level: loud}")},
			"no such revision":          {Rollback: new(7)},
			"must be between 1s":        {Text: new(atOnce), Trial: time.Hour},
			"it refers to: none":        {Text: new(atOnce), Files: map[string][]byte{"key": nil}},
			"more than 2 MiB":           {Text: named, Files: map[string][]byte{"history": make([]byte, api.MaxNodeFiles+1)}},
			"is a directory":            {Text: named, Files: map[string][]byte{"history": nil}},
			"this node does not have":   {Text: new("proxy: {url: 'http://me:HIDDEN-PASSWORD@proxy:3128'}")},
		} {
			get[api.NodeFile](r, "")
			_, err := r.post(c)
			r.fails(err, want)
		}
		r.set(faults{check: errors.New("no such card")})
		_, err := r.post(r.text(atOnce))
		r.fails(err, "no such card")
		r.tookBack("")
	})
}

func TestChange_ADryRunAndTheSameFileHaveNoTrial(t *testing.T) {
	with(t, first, func(r *rig) {
		if plan, err := r.post(api.NodeFileChange{Text: new(atOnce), DryRun: true}); err != nil || plan.Trial != nil || !strings.Contains(plan.Diff, "+"+atOnce) {
			t.Errorf("a dry run: %+v, %v", plan, err)
		}
		if plan, err := r.post(r.text(first)); err != nil || plan.Trial != nil || plan.Diff != "" {
			t.Errorf("the same file: %+v, %v", plan, err)
		}
		r.tookBack("")
	})
}

func TestChange_AppliesWhatWasChangedByHand(t *testing.T) {
	for _, text := range []string{atOnce, first + "# only a comment\n"} {
		with(t, first, func(r *rig) {
			r.write("swarm.yaml", text)
			if note := get[api.NodeFile](r, "").Note; !strings.Contains(note, "by hand") {
				t.Errorf("the note is %q", note)
			}
			r.apply(r.text(text))
			if note := get[api.NodeFile](r, "").Note; note != "" {
				t.Errorf("the note is %q", note)
			}
		})
	}
}

func TestChange_ConflictsWithAnotherEdit(t *testing.T) {
	with(t, first, func(r *rig) {
		base := get[api.NodeFile](r, "").Digest
		r.apply(api.NodeFileChange{Text: new(atOnce), Base: base})
		_, err := r.post(api.NodeFileChange{Text: new(restarting), Base: base})
		r.fails(err, "has changed since you opened it")
	})
}

func TestChange_APatchKeepsComments(t *testing.T) {
	with(t, "# above\nhostname: one # beside\nlog:\n  # inside\n  level: warn\n", func(r *rig) {
		r.apply(api.NodeFileChange{Patch: new(atOnce)})
		r.holds("swarm.yaml", "# above\nhostname: one # beside\nlog:\n  # inside\n  level: debug\n")
	})
}

func TestChange_SecretsAreHiddenAndComeBack(t *testing.T) {
	const text = "proxy: {url: 'http://me:s3cret@proxy:3128'}\n# SWMTKN-1-s3cret\n# -----BEGIN PRIVATE KEY-----\n# s3cret\n# -----END PRIVATE KEY-----\n"
	with(t, text, func(r *rig) {
		hidden := get[api.NodeFile](r, "").Text
		plan := r.apply(r.text(atOnce + hidden))
		r.holds("swarm.yaml", atOnce+text)
		for _, shown := range []string{hidden, plan.Diff, get[api.NodeFile](r, "?revision=1").Text} {
			if strings.Contains(shown, "s3cret") || !strings.Contains(shown, "proxy") {
				t.Errorf("shown: %s", shown)
			}
		}
		if got := get[api.NodeFile](r, "?revision=1&secrets=1").Text; got != text {
			t.Errorf("with secrets: %s", got)
		}
	})
}

func TestRollback_ReturnsToTheFileThatTheFirstRequestChanged(t *testing.T) {
	with(t, first, func(r *rig) {
		r.apply(r.text(atOnce))
		r.apply(api.NodeFileChange{Rollback: new(0)})
		r.tookBack("")
		history := get[[]api.NodeFileRevision](r, "/history")
		if len(history) != 3 || history[0].Current || !history[2].Current || history[2].Keys[0] != "log.level" {
			t.Errorf("the history is %+v", history)
		}
	})
}

func TestRollback_BringsFilesBack(t *testing.T) {
	with(t, first, func(r *rig) {
		get[api.NodeFile](r, "")
		for _, content := range []string{"two", "three", "four", "five"} { // by their revisions
			r.apply(withKey(r, content))
		}
		r.apply(api.NodeFileChange{Rollback: new(0)})
		r.holds("key", "four")
		r.apply(api.NodeFileChange{Rollback: new(2)})
		r.holds("key", "two")
	})
}

const keyed = "os: {update_key: DIR/key}\n"

func withKey(r *rig, content string) api.NodeFileChange {
	c := r.text(keyed)
	c.Files = map[string][]byte{"key": []byte(content)}
	return c
}

func TestChange_AFewLinesDoNotReplaceTheFile(t *testing.T) {
	const file = "hostname: a\nswarm: {labels: {disk: ssd}, availability: pause}\nlog: {level: warn}\n"
	with(t, file, func(r *rig) {
		for text, refusal := range map[string]string{
			"sysctls: {vm.swappiness: 1}":                 "remove hostname, log.level, swarm.availability, swarm.labels. To merge it into the node file, add --patch",
			"swarm: {labels: {disk: hdd}}":                "--patch",
			"log: {level: warn}":                          "--patch",
			"\ufeffhostname: a\r\nlog: {level: info}\r\n": "--patch",
			"hostname: a\nlog: {level: warn}":             "",
			"{}":                                          "",
			"hostname: b\nswarm: {labels: {disk: hdd}, availability: drain}\nlog: {level: info}": "",
		} {
			c := api.NodeFileChange{Text: &text, DryRun: true}
			if refusal != "" {
				_, err := r.post(c)
				r.fails(err, refusal)
				c.Force = true
			}
			_, err := r.post(c)
			r.check(err)
		}
	})
}

func TestChange_NeedsForceIfTheNextBootWouldFail(t *testing.T) {
	with(t, "hostname: a\n", func(r *rig) {
		r.set(faults{boot: errors.New("it would lose a disk")})
		c := api.NodeFileChange{Patch: new("log: {level: debug}")}
		_, err := r.post(c)
		r.fails(err, "it would lose a disk")
		c.Force = true
		r.apply(c)
	})
}

func TestChange_SaysHowToUploadAMissingFile(t *testing.T) {
	with(t, first, func(r *rig) {
		change := r.text("os: {update_key: DIR/update.pub}\n")
		_, err := os.Stat(r.path("update.pub"))
		r.set(faults{check: err})
		_, err = r.post(change)
		r.fails(err, "add '--file update.pub'")

		r.set(faults{check: errors.New("no such card")})
		if _, err = r.post(change); err == nil || strings.Contains(err.Error(), "--file") {
			t.Errorf("a refusal for another reason: %v", err)
		}
	})
}
