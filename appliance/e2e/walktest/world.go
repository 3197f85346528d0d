package walktest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"
)

// This file is the boundary between the random test's simulated operator and the system under test. The operator acts
// only through a World, and learns only what a user could: the output of commands, replies of the API, and files on
// the disks.

// World is a set of machines, which begin with a running node that is in no swarm. Those whose
// names begin with an m become managers. A method that fails ends the test.
type World interface {
	// Run runs skep on a machine, without a terminal, and returns what it has printed.
	Run(ctx context.Context, machine string, args ...string) (string, error)
	// API returns a client of a machine's socket.
	API(machine string) *http.Client
	// Reports returns the lines that the test's tasks have sent since the last call, about the data that they have found
	// and written: see writer.sh.
	Reports() []string

	// Start gives a machine power, and starts its node if that does not run.
	Start(machine string)
	// Kill ends a node's process, and leaves its containers running.
	Kill(machine string)
	PowerOff(machine string)
	// ShutDown ends a machine in good order, and leaves it off. The target is poweroff or reboot.
	ShutDown(machine, target string)
	// Isolate cuts these machines off from all others, and reconnects the rest.
	Isolate(machines []string)

	// Volumes returns the directory in which a machine keeps all data of volumes.
	Volumes(machine string) string
	// Fill takes the free space of a machine's disk, or gives it back.
	Fill(machine string, full bool)
	// BreakDisk makes the disk with a machine's volumes read-only, until it is mended or the machine boots.
	BreakDisk(machine string, broken bool)
	// StallBackups holds up the backups to a repository that has one already, after they have taken their snapshot.
	StallBackups(repository string) (resume func())
	// SaveDisk makes an image of one instant of a machine's disk.
	SaveDisk(machine string)
	// RestoreDisk puts the last image back, and ReplaceDisk an empty disk. The machine is off.
	RestoreDisk(machine string)
	ReplaceDisk(machine string)
}

// The parts of the API's replies that the operator reads.
type (
	problem struct {
		ID, Severity     string
		Kind, What, Hint string
		Details          []string
	}
	membership struct {
		NodeID, NodeAddr, LocalNodeState string
		ControlAvailable                 bool
	}
	node struct {
		ID          string
		Description struct{ Hostname string }
		Spec        struct {
			Role, Availability string
			Labels             map[string]string
		}
		Status        struct{ State string }
		ManagerStatus *struct {
			Leader       bool
			Reachability string
		}
	}
	service struct {
		Spec struct {
			Name string
			Mode struct{ Replicated struct{ Replicas int } }
		}
	}
)

func (p problem) String() string {
	return strings.Join(append([]string{p.What}, p.Details...), "; ") + " -> " + p.Hint
}

func (n node) ready() bool { return n.Status.State == "ready" }

const (
	// commandLimit is how long the operator waits for a command before interrupting it.
	commandLimit = 20 * time.Second
	requestLimit = 5 * time.Second
)

// get reads a reply of a machine's API.
func get[T any](w *walk, machine, path string) (T, error) {
	return request[T](w, machine, http.MethodGet, path, "")
}

func request[T any](w *walk, machine, method, path, body string) (reply T, err error) {
	ctx, cancel := context.WithTimeout(w.ctx, requestLimit)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://skep"+path, strings.NewReader(body))
	if err != nil {
		return reply, err
	}
	resp, err := w.world.API(machine).Do(req)
	if err != nil {
		return reply, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return reply, fmt.Errorf("%s %s on %s: %s", method, path, machine, resp.Status)
	}
	err = json.NewDecoder(resp.Body).Decode(&reply)
	return reply, err
}

func (w *walk) membershipOf(machine string) (membership, error) {
	info, err := get[struct{ Swarm membership }](w, machine, "/info")
	return info.Swarm, err
}

// run types a command. It may fail: the oracles judge the outcome, not the command.
func (w *walk) run(machine string, args ...string) (out string, ok bool) {
	return w.runWithin(commandLimit, machine, args...)
}

// runWithin is run for a command that an oracle waits for.
func (w *walk) runWithin(limit time.Duration, machine string, args ...string) (out string, ok bool) {
	ctx, cancel := context.WithTimeout(w.ctx, limit)
	defer cancel()
	w.note("%s$ skep %s", machine, strings.Join(args, " "))
	out, err := w.world.Run(ctx, machine, args...)
	out = strings.TrimSpace(out)
	if err != nil {
		w.note("  %s (%v)", out, err)
	} else if out != "" {
		w.note("  %s", firstParagraph(out))
	}
	return out, err == nil
}

func firstParagraph(text string) string {
	first, _, _ := strings.Cut(text, "\n\n")
	return first
}
