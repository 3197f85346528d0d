package walktest

import (
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// These are the steps of the random test in which the operator types a command about a stack or a volume; steps.go
// has the table. Each stack has one task, a writer, which appends records to its volume. A command may fail without
// failing the test: the oracles judge the outcome afterwards.
//
// w.desk is the manager at which commands are typed, and a stack's home is the machine of its last writer. A step
// that may stop a writer deletes its volume from w.episode.serving, so that no oracle expects it to be running.

//go:embed writer.sh
var writerScript []byte

// stackFile takes the walk's directory, the volume's name, and its options for copies. The bind mounts
// are read-only, so that they hold no data that the task would have to stay with. The volume spool has no
// options, and its files come and go.
const stackFile = `version: "3.8"
services:
  db:
    image: busybox
    command: [sh, /walk/writer.sh]
    environment: {VOLUME: %[2]s, NODE: "{{.Node.Hostname}}", TASK: "{{.Task.ID}}"}
    volumes: ["data:/data", "spool:/spool", "%[1]s:/walk:ro", "%[1]s/db.conf:/etc/db.conf:ro"]
    deploy: {restart_policy: {delay: 200ms}}
volumes:
  data:
    driver: skep
    driver_opts: {%[3]s, backup: offsite}
  spool:
    driver: skep
`

// Password is that of the backup target.
const Password = "the password of a walk"

// Repositories returns the directories that the backups of a walk go to.
func Repositories(dir string) (list []string) {
	for _, stack := range stacks() {
		list = append(list, repositoryOf(dir, stack))
	}
	return list
}

func repositoryOf(dir, stack string) string {
	return filepath.Join(dir, "backups", "volumes", volumeOf(stack))
}

func volumeOf(stack string) string { return stack + "_data" }

func spoolOf(stack string) string { return stack + "_spool" }

func serviceOf(stack string) string { return stack + "_db" }

func (w *walk) path(name string) string { return filepath.Join(w.Dir, name) }

// writeTarget makes the folder for backups, and the file of the secret that describes it.
func (w *walk) writeTarget() error {
	target := fmt.Sprintf("RESTIC_REPOSITORY=%s\nRESTIC_PASSWORD='%s'\n", w.path("backups"), Password)
	return errors.Join(os.WriteFile(w.path("offsite.env"), []byte(target), 0o600), os.MkdirAll(w.path("backups"), 0o700))
}

// begin forms the swarm, and deploys the first stack.
func (w *walk) begin() error {
	// The unit is a record. With its holes, the table is large enough for a node to trace its writes.
	config := os.WriteFile(w.path("db.conf"), []byte("slots=127 stride=4201\n"), 0o644)
	if err := errors.Join(config, os.WriteFile(w.path("writer.sh"), writerScript, 0o644), w.writeTarget()); err != nil {
		return err
	}
	w.copies[stacks()[0]] = "2"
	if err := w.recover(); err != nil {
		return err
	}
	for _, name := range w.names {
		w.saveDisk(name)
	}
	return nil
}

// deploy deploys a stack, and creates the backup target, which a new swarm lacks. If the deploy is refused with a
// command to run, the operator runs that and tries again. advised is as for [walk.confirm].
func (w *walk) deploy(stack string, advised bool) error {
	file := w.path(stack + ".yml")
	options := "copies: " + w.copies[stack]
	if w.copies[stack] != "1" {
		options += ", every: 2s"
	}
	if err := os.WriteFile(file, fmt.Appendf(nil, stackFile, w.Dir, volumeOf(stack), options), 0o600); err != nil {
		return err
	}
	if _, err := get[struct{}](w, w.desk, "/secrets/offsite"); err != nil {
		w.run(w.desk, "secret", "create", "offsite", w.path("offsite.env"))
	}
	args := []string{"stack", "deploy", "--detach", "--resolve-image", "never", "-c", file, stack}
	if out, ok := w.run(w.desk, args...); !ok && w.follow(volumeOf(stack), commandInError.FindString(out), advised) {
		w.run(w.desk, args...)
	}
	return nil
}

var commandInError = regexp.MustCompile(`skep volume (move \w+ \w+|\w+ \w+( --\w+ \w+)*)`)

func deploy(w *walk, args []string) error {
	delete(w.episode.serving, volumeOf(args[0]))
	w.copies[args[0]] = args[1]
	return w.deploy(args[0], false)
}

// stopTask types a command that ends the task of a stack.
func (w *walk) stopTask(stack string, args ...string) error {
	delete(w.episode.serving, volumeOf(stack))
	w.run(w.desk, args...)
	return nil
}

func update(w *walk, args []string) error {
	return w.stopTask(args[0], "service", "update", "--detach", "--no-resolve-image", "--force", serviceOf(args[0]))
}

func scale(w *walk, args []string) error {
	return w.stopTask(args[0], "service", "scale", "--detach", serviceOf(args[0])+"="+args[1])
}

func removeStack(w *walk, args []string) error { return w.stopTask(args[0], "stack", "rm", args[0]) }

func prune(w *walk, args []string) error {
	w.run(args[0], "volume", "prune", "--all", "--force")
	return nil
}

func availability(to string) func(*walk, []string) error {
	return func(w *walk, args []string) error {
		w.run(w.desk, "node", "update", "--availability", to, args[0])
		return nil
	}
}

func move(w *walk, args []string) error {
	w.run(w.desk, "volume", "move", "--detach", volumeOf(args[0]), args[1])
	return nil
}

func cancelMove(w *walk, args []string) error {
	w.run(w.desk, "volume", "move", "--cancel", volumeOf(args[0]))
	return nil
}

// read starts a standalone container that mounts a stack's volume, until the machines are next repaired.
func read(w *walk, args []string) error {
	home := w.home(args[0])
	if !slices.Contains(w.episode.readers, home) {
		w.episode.readers = append(w.episode.readers, home)
	}
	w.run(home, "run", "--detach", "--name", "reader", "--volume", volumeOf(args[0])+":/data:ro", "busybox", "sleep", "1d")
	return nil
}

// hinderDrain drains a home just after something has happened that the swarm does not know of yet: a container has
// mounted the volume, or the likely target of the move has a fault. Random steps rarely hit that moment.
func hinderDrain(w *walk, args []string) error {
	home := w.home(args[0])
	hindrance, _ := stepNamed(args[1])
	where := w.resolve([]string{"copy:" + args[0]})
	if hindrance.name == "read" {
		where = args[:1]
	}
	if hindrance.applies(w, where) {
		if err := hindrance.do(w, where); err != nil {
			return err
		}
	}
	w.forecast = nil // it was for the power cut alone
	w.run(w.desk, "node", "update", "--availability", "drain", home)
	time.Sleep(3 * time.Second) // for the move to stop the task
	return w.judge(atLook)
}

func promote(w *walk, args []string) error {
	command := []string{"volume", "promote", volumeOf(args[0])}
	if len(args) > 1 {
		command = append(command, "--node", args[1])
	}
	w.awaitNews(args[0])
	w.confirm(volumeOf(args[0]), w.desk, command, false)
	return nil
}

func promoteEmpty(w *walk, args []string) error {
	w.awaitNews(args[0])
	w.confirm(volumeOf(args[0]), w.desk, []string{"volume", "promote", volumeOf(args[0]), "--empty"}, false)
	return nil
}

func restore(w *walk, args []string) error {
	w.confirm(volumeOf(args[0]), w.desk, []string{"volume", "restore", volumeOf(args[0])}, false)
	return nil
}

// restoreTogether gives the spool backups for as long as it takes to restore both volumes of a task from one instant.
func restoreTogether(w *walk, args []string) error {
	volume, spool := volumeOf(args[0]), args[0]+"_spool"
	if _, ok := w.run(w.desk, "volume", "update", spool, "-o", "backup=offsite"); !ok {
		return nil
	}
	defer w.run(w.desk, "volume", "update", spool, "--rm", "backup")
	if err := backUp(w, args); err != nil {
		return err
	}
	w.confirm(volume, w.desk, []string{"volume", "restore", "--together", volume}, false)
	return nil
}

var betterCommand = regexp.MustCompile(`To use that data instead, run: skep (.+)`)

// confirm types a command about a volume. If the command prompts because data may be lost, confirm records the prompt
// as a consent to that loss, and repeats the command with --yes. advised is set if Skep itself has suggested the
// command; if the prompt then names a better one, that is typed instead.
func (w *walk) confirm(volume, machine string, args []string, advised bool) (ok bool) {
	out, ok := w.run(machine, args...)
	if ok || !strings.Contains(out, "--yes") {
		return ok
	}
	if m := betterCommand.FindStringSubmatch(out); m != nil && advised {
		return w.confirm(volume, machine, strings.Fields(m[1]), advised)
	}
	delete(w.episode.serving, volume)
	w.listen() // enter the writers that have started by now, so that the consent does not apply to them
	c := &consent{volume: volume, advised: advised}
	c.said(out)
	w.ledger.consents = append(w.ledger.consents, c)
	former := w.ledger.latest(volume)
	out, ok = w.run(machine, append(slices.Clone(args), "--yes")...)
	c.said(out)
	if ok && former != nil {
		c.succeeded(out, former.machine)
	}
	return ok
}
