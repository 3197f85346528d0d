package walktest

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file has the steps in which a manager misses changes and is then needed. It also has the check that a swarm
// has recovered without the operator's help, which must come before the step mend: that would replace a lost manager.

const (
	majorityFormsQuorum = "a majority forms a quorum, however many CA rotations a manager has missed"
	localKeyIsExplicit  = "without a quorum, only --local prints an unlock key"
	recoveryKeepsState  = "--force-new-cluster is refused on a manager that is behind another one that runs"
)

func quorumSteps() []step {
	return []step{
		{name: "miss-ca-rotations", args: []argument{oneOf("1", "2", "3")}, applies: hasManagers(3), do: missCARotations},
		{name: "local-key", applies: hasManagers(3), do: readLocalKey},
		// With three managers, the two that run would form a quorum, and the outdated one would catch up.
		{name: "recover-behind", applies: hasManagers(4), do: recoverBehind},
	}
}

// cutPower is powerOff without a forecast, which would delay the fault.
func (w *walk) cutPower(name string) {
	clear(w.episode.serving)
	w.harm(name).off = true
	w.noteAbsence(name)
	w.world.PowerOff(name)
	w.note("%s is off", name)
}

// unlockWith returns nil if a manager is not locked, or if one of the keys unlocks it.
func (w *walk) unlockWith(name string, keys ...string) error {
	s, err := get[struct{ State string }](w, name, "/skep/swarm")
	if err == nil && s.State != "locked" {
		return nil
	}
	for i, key := range keys {
		_, err = request[struct{}](w, name, http.MethodPost, "/skep/swarm/unlock", key)
		w.note("unlock %s with key %d of %d (error: %v)", name, i+1, len(keys), err)
		if err == nil {
			return nil
		}
	}
	return errors.Join(fmt.Errorf("none of the user's %d keys unlocks %s", len(keys), name), err)
}

// swarmRecord is what a swarm must have again after a recovery.
type swarmRecord struct {
	nodes []node
	// secret is the name of a secret, and also its content.
	secret   string
	problems []problem
}

func (w *walk) recordSwarm() (s swarmRecord, err error) {
	var ok bool
	if s.nodes, ok = w.findDesk(); !ok {
		return s, errNoLeader
	}
	if s.problems, err = w.problems(); err != nil {
		return s, err
	}
	s.secret, err = w.createSecret()
	return s, err
}

func (w *walk) createSecret() (name string, err error) {
	name = fmt.Sprint("canary", time.Now().UnixNano())
	if err := os.WriteFile(w.path(name), []byte(name), 0o600); err != nil {
		return "", err
	}
	return name, w.mustRun("secret", "create", name, w.path(name))
}

// consumeSecret checks the content of a secret in a task, and removes the secret.
func (w *walk) consumeSecret(name string) error {
	err := w.mustRun("service", "create", "--detach", "--name", name, "--mode", "replicated-job", "--no-resolve-image", "--secret", name,
		"--restart-delay", "1s", "busybox", "grep", "-qx", name, "/run/secrets/"+name)
	if err != nil {
		return err
	}
	type task struct{ Status struct{ State string } }
	err = w.await(patience, func() error {
		tasks, err := get[[]task](w, w.desk, `/tasks?filters={"service":{"`+name+`":true}}`)
		if !slices.ContainsFunc(tasks, func(t task) bool { return t.Status.State == "complete" }) {
			return errors.Join(fmt.Errorf("no task has read secret %s: %v", name, tasks), err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return errors.Join(w.mustRun("service", "rm", name), w.mustRun("secret", "rm", name))
}

// awaitRecovery waits for the same nodes, the secret, and a status without new problems. It repairs nothing.
func (w *walk) awaitRecovery(before swarmRecord) error {
	// Each manager must take a change, because the list of nodes shows their state before the fault at first.
	if err := w.changeAtEachManager(); err != nil {
		return err
	}
	if err := w.await(patience, func() error { return w.checkMembers(before.nodes) }); err != nil {
		return err
	}
	if err := w.consumeSecret(before.secret); err != nil {
		return err
	}
	return w.await(patience, func() error { return errors.Join(w.checkMembers(before.nodes), w.checkStatus(before.problems)) })
}

func (w *walk) checkMembers(want []node) error {
	nodes, _ := w.findDesk()
	for _, old := range want {
		isBack := func(n node) bool {
			isReachable := n.ManagerStatus != nil && n.ManagerStatus.Reachability == "reachable"
			return n.ID == old.ID && n.ready() && isReachable == (old.Spec.Role == "manager")
		}
		if !slices.ContainsFunc(nodes, isBack) {
			return fmt.Errorf("%s is not ready in its role", old.Description.Hostname)
		}
	}
	return nil
}

// checkStatus fails for a new kind of problem.
func (w *walk) checkStatus(before []problem) error {
	now, err := w.problems()
	for _, p := range now {
		isOld := slices.ContainsFunc(before, func(old problem) bool { return old.Kind == p.Kind })
		if !isOld && !w.isSideEffect(p) {
			return fmt.Errorf("status shows %s: %v", p.Kind, p)
		}
	}
	return err
}

// isSideEffect reports whether a fault can leave a problem behind without any rotation. The writers' volumes may need
// the operator after a full disk or a power cut, which the step mend checks. The other kinds report a past fault.
func (w *walk) isSideEffect(p problem) bool {
	kinds := []string{"volume-", "backup-", "release-failed", "service-crashes", "task-files-deleted", "earlier-states-deleted"}
	// A leader that loses power while it removes old backups leaves its lock, which expires only after the walk has ended.
	awaitsLock := p.Kind == "swarm-backup-failed" && strings.Contains(p.String(), "the repository is locked")
	return awaitsLock || slices.ContainsFunc(kinds, func(prefix string) bool { return strings.HasPrefix(p.Kind, prefix) }) ||
		slices.ContainsFunc(w.stacks(), func(stack string) bool { return strings.Contains(p.What, serviceOf(stack)) })
}

// loseManager switches the last manager off, and moves the operator to the first.
func (w *walk) loseManager() (name string, err error) {
	managers := aManager(w.names)
	name = managers[len(managers)-1]
	w.cutPower(name)
	w.desk = managers[0]
	return name, w.await(patience, w.changeSomething)
}

// missCARotations rotates the CA while a manager is off. That manager then has to complete a bare majority.
func missCARotations(w *walk, args []string) error {
	rotations, err := strconv.Atoi(args[0])
	if err != nil {
		return err
	}
	return w.betweenMends(majorityFormsQuorum, func() error {
		before, err := w.recordSwarm()
		if err != nil {
			return err
		}
		outdated, err := w.loseManager()
		if err != nil {
			return err
		}
		for range rotations {
			if err := w.rotateSecret("ca", workerTokenPath); err != nil {
				return err
			}
		}
		managers := aManager(w.names)
		for _, name := range managers {
			w.cutPower(name)
		}
		for _, name := range append(slices.Clone(managers[:len(managers)/2]), outdated) {
			w.start(name)
		}
		if err := w.await(patience, w.changeSomething); err != nil {
			return fmt.Errorf("the majority with %s takes no change: %w", outdated, err)
		}
		for _, name := range managers {
			w.start(name)
		}
		return w.awaitRecovery(before)
	})
}

// readLocalKey asks a manager for the unlock key while all others are off.
func readLocalKey(w *walk, _ []string) error {
	return w.betweenMends(localKeyIsExplicit, func() error {
		key, err := w.lockManagers()
		if err != nil {
			return err
		}
		others := slices.DeleteFunc(aManager(w.names), func(name string) bool { return name == w.desk })
		for _, name := range others {
			w.cutPower(name)
		}
		if out, ok := w.run(w.desk, "swarm", "unlock-key", "--quiet"); ok || printedKey.MatchString(out) {
			return fmt.Errorf("the command without --local has printed: %s", out)
		}
		if out, ok := w.run(w.desk, "swarm", "unlock-key", "--quiet", "--local"); !ok || out != key {
			return fmt.Errorf("--local has not printed the key: %s", out)
		}
		for _, name := range others {
			w.start(name)
			if err := w.unlockWith(name, key); err != nil {
				return err
			}
		}
		return nil
	})
}

// recoverBehind leaves two managers without a quorum, one of which has missed a secret, and tries a recovery there.
func recoverBehind(w *walk, _ []string) error {
	return w.betweenMends(recoveryKeepsState, func() error {
		outdated, err := w.loseManager()
		if err != nil {
			return err
		}
		secret, err := w.createSecret()
		if err != nil {
			return err
		}
		// The manager that has acknowledged the secret restarts too. If it still led, it would replicate the secret.
		better := w.desk
		for _, name := range aManager(w.names) {
			w.cutPower(name)
		}
		w.start(better)
		w.start(outdated)
		w.desk = outdated
		if err := w.await(patience, func() error { return w.checkAdvice(better) }); err != nil {
			return err
		}
		w.forceCluster(outdated)
		if w.desk != better {
			return fmt.Errorf("%s has not refused in favour of %s", outdated, better)
		}
		if err := w.await(patience, w.changeSomething); err != nil {
			return err
		}
		return w.consumeSecret(secret)
	})
}

// checkAdvice returns nil if status names the manager with newer state, and does not suggest a recovery here.
func (w *walk) checkAdvice(better string) error {
	problems, err := w.problems()
	text := fmt.Sprint(problems)
	if m := newerManager.FindStringSubmatch(text); m == nil || m[1] != better || strings.Contains(text, "--force-new-cluster") {
		return errors.Join(fmt.Errorf("status on %s does not refer to %s: %s", w.desk, better, text), err)
	}
	return nil
}
