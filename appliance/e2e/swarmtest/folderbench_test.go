package swarmtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
)

// writeMany writes files of 2 kB below a directory of the project, 100 to a subdirectory.
func (p project) writeMany(dir string, count int) {
	for i := range count {
		name := filepath.Join(dir, fmt.Sprint(i/100), fmt.Sprint(i))
		noError(p.b, os.MkdirAll(filepath.Join(p.dir, filepath.Dir(name)), 0o700))
		p.write(name, strings.Repeat(fmt.Sprintln("line of the file", i), 100))
	}
}

// BenchmarkFolderEdit is the time from an edit in a mounted directory of 20,000 files until a task has it. In turns,
// rsync copies the directory, and dockerd restarts a container that mounts the copy.
func BenchmarkFolderEdit(b *testing.B) {
	for _, kind := range []struct{ name, mode string }{{"volume", "rw"}, {"files", "ro"}} {
		b.Run(kind.name, func(b *testing.B) {
			s := nodetest.NewSwarm(b, nodeBinary(b), dockerCLI(b))
			s.Form(b, "m1")
			peer := s.Add(b, "dockerd", "")
			peer.StartDockerd(b)
			onSkep, onPeer := s.Nodes()[0].CLI(b, dockerCLI(b)), peer.CLI(b, dockerCLI(b))
			onSkep.LoadBusybox()
			onPeer.LoadBusybox()
			// Each task tries to pull its image, and dockerd's restart does not. This registry refuses at once.
			onSkep.Run("tag", "busybox", "localhost:1/busybox")
			p := project{b: b, dir: b.TempDir(), cli: s.Nodes()[0].CLI(b, nodeBinary(b))}
			p.writeMany("app", 20000)
			p.write("compose.yaml", fmt.Sprintf("services: {web: {image: 'localhost:1/busybox', init: true, command: [sleep, 1d], volumes: ['./app:/app:%s']}}\n"+
				"x-skep: {./app: {as: %s}}\n", kind.mode, kind.name))
			copied := peer.Path("copy")
			onPeer.Run("run", "-d", "--init", "--name", "web", "-v", copied+":/app", "busybox", "sleep", "1d")
			var own, theirs []time.Duration
			for round := range 4 {
				text := strings.Repeat("edited ", round+1) // rsync would miss an edit of the same size in the same second
				p.write("app/index", text)
				began := time.Now()
				p.run("stack", "deploy", "--detach", "--resolve-image", "never", "site")
				every(b, func() bool {
					id, _, _ := strings.Cut(onSkep.Run("ps", "-q", "-f", "name=site_web"), "\n")
					got, _ := onSkep.Try("exec", id, "cat", "/app/index") // it fails between two tasks
					return got == text
				})
				own = append(own, time.Since(began))
				p.run("stack", "deploy", "--resolve-image", "never", "site") // waits for the end of the release
				began = time.Now()
				noError(b, exec.CommandContext(b.Context(), "rsync", "-a", p.dir+"/app/", copied).Run())
				onPeer.Run("restart", "web")
				if got := onPeer.Run("exec", "web", "cat", "/app/index"); got != text {
					b.Fatalf("dockerd's container has %q", got)
				}
				theirs = append(theirs, time.Since(began))
			}
			median(b, own[1:], "skep") // the first has sent all files
			median(b, theirs[1:], "rsync")
			median(b, gapsOf(b, onSkep, "site_web"), "stopped")
		})
	}
}

// gapsOf returns the times from the end of each container of a service to the start of the next.
func gapsOf(b *testing.B, docker *nodetest.CLI, service string) (gaps []time.Duration) {
	b.Helper()
	ids := strings.Fields(docker.Run("ps", "-aq", "-f", "name="+service))
	var changes []time.Time
	for text := range strings.FieldsSeq(docker.Run(append([]string{"inspect", "-f", "{{.State.StartedAt}} {{.State.FinishedAt}}"}, ids...)...)) {
		at, err := time.Parse(time.RFC3339Nano, text)
		if noError(b, err); !at.IsZero() {
			changes = append(changes, at)
		}
	}
	slices.SortFunc(changes, time.Time.Compare)
	for end := 1; end+1 < len(changes); end += 2 {
		gaps = append(gaps, changes[end+1].Sub(changes[end]))
	}
	return gaps
}
