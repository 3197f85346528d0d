package walktest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// The other steps give their volumes options. These deploy as somebody who knows only Docker does.

const plainKeeps = "without any option of Skep, a planned event loses no row"

// DockerWorld is a [World] that has Docker's own client.
type DockerWorld interface {
	// Docker is [World.Run] for that client.
	Docker(ctx context.Context, machine string, args ...string) (string, error)
}

const plainService = "plain_db"

const plainStackFile = `version: "3.8"
services:
  db:
    image: busybox
    init: true
    command: [sleep, 1d]
    volumes: ["rows:/named", /anonymous]
    deploy: {update_config: {order: start-first}}
volumes:
  rows:
`

// plainSteps end a random walk, too.
func plainSteps() []step {
	return []step{{name: "plain", args: []argument{oneOf("stack-deploy", "service-create")}, applies: hasDocker, do: deployPlainly}}
}

func hasDocker(w *walk, _ []string) bool {
	_, has := w.world.(DockerWorld)
	return has && len(w.outdated()) == 0 && atDesk(w, nil)
}

// deployPlainly takes a new service through an update, a drain and a reboot, and adds a row to its volumes before each.
func deployPlainly(w *walk, args []string) error {
	create := []string{
		"service", "create", "--detach", "--no-resolve-image", "--init", "--name", plainService, "--update-order", "start-first",
		"--mount", "src=plain_rows,dst=/named", "--mount", "dst=/anonymous", "busybox", "sleep", "1d",
	}
	if args[0] == "stack-deploy" {
		create = []string{"stack", "deploy", "--detach", "--resolve-image", "never", "-c", w.path("plain.yml"), "plain"}
	}
	if err := errors.Join(os.WriteFile(w.path("plain.yml"), []byte(plainStackFile), 0o600), mend(w, nil)); err != nil {
		return err
	}
	if err := w.docker(create...); err != nil {
		return err
	}
	events := []func(node string) error{
		func(string) error {
			return w.docker("service", "update", "--detach", "--no-resolve-image", "--force", plainService)
		},
		func(node string) error { return w.docker("node", "update", "--availability", "drain", node) },
		func(node string) error { return errors.Join(shutDown(w, []string{node, "reboot"}), mend(w, nil)) },
	}
	var last plainTask
	for rows := 0; ; rows++ {
		task, err := w.awaitPlainTask(last, rows)
		if err != nil {
			return err
		}
		if rows == len(events) {
			return w.removePlain()
		}
		if out, ok := w.run(w.desk, "exec", plainService, "sh", "-c", "echo >>/named/rows; echo >>/anonymous/rows"); !ok {
			return violated(plainKeeps, "no row can be added: %s", out)
		}
		if err = events[rows](task.node); err != nil {
			return err
		}
		last = task
	}
}

type plainTask struct{ id, node string }

// awaitPlainTask returns the successor of a task, once that has shown the number of rows in both volumes.
func (w *walk) awaitPlainTask(former plainTask, rows int) (task plainTask, _ error) {
	var found string
	err := w.await(patience, func() error {
		out, _ := w.run(w.desk, "service", "ps", "--filter", "desired-state=running", "--format", "{{.ID}} {{.Node}} {{.CurrentState}}", plainService)
		words := strings.Fields(out)
		if len(words) < 3 || words[0] == former.id || words[2] != "Running" {
			return violated(plainKeeps, "no new task runs: %s", out)
		}
		task = plainTask{id: words[0], node: words[1]}
		var ok bool
		if found, ok = w.run(w.desk, "exec", plainService, "sh", "-c", "for d in named anonymous; do cat /$d/rows 2>/dev/null | wc -l; done"); !ok {
			return violated(plainKeeps, "the rows cannot be read: %s", found)
		}
		return nil
	})
	if want := fmt.Sprint(rows); err == nil && !slices.Equal(strings.Fields(found), []string{want, want}) {
		err = violated(plainKeeps, "the task on %s has %q rows, and should have %d in each volume", task.node, found, rows)
	}
	return task, err
}

func (w *walk) removePlain() error {
	if err := w.docker("service", "rm", plainService); err != nil {
		return err
	}
	return w.await(patience, func() error {
		return w.docker("volume", "rm", "--force", "plain_rows", plainService+"_anon.anonymous.1")
	})
}

// docker types a command that must succeed.
func (w *walk) docker(args ...string) error {
	ctx, cancel := context.WithTimeout(w.ctx, commandLimit)
	defer cancel()
	w.note("%s$ docker %s", w.desk, strings.Join(args, " "))
	if out, err := w.world.(DockerWorld).Docker(ctx, w.desk, args...); err != nil {
		return violated(plainKeeps, "the command has failed: %s", out)
	}
	return nil
}
