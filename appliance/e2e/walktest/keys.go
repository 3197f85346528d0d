package walktest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
)

const keysWork = "rotated secrets take effect, and the unlock key brings all managers back"

// keySteps are for scripts, and end every random walk on real nodes. Autolock is on only during the step, because the
// other steps expect a manager to start by itself.
func keySteps() []step {
	hasLaptop := func(w *walk, _ []string) bool {
		_, ok := w.world.(Laptop)
		return ok
	}
	all := []step{{name: "rotate-and-unlock", applies: hasLaptop, do: rotateAndUnlock}, pauseStep(), nodeAddStep(), rotationStep()}
	return append(all, quorumSteps()...)
}

type swarmSecret struct{ Token, UnlockKey string }

func rotateAndUnlock(w *walk, _ []string) error {
	return w.betweenMends(keysWork, func() error {
		if _, err := w.lockManagers(); err != nil {
			return err
		}
		if err := w.rotateSecrets(); err != nil {
			return err
		}
		return w.restartAndUnlock()
	})
}

// betweenMends runs check on a repaired swarm. Afterwards it turns autolock off, and repairs the swarm again.
func (w *walk) betweenMends(promise string, check func() error) error {
	if err := mend(w, nil); err != nil {
		return err
	}
	if err := check(); err != nil {
		return violated(promise, "%v", err)
	}
	// This also shows that the managers have a leader again.
	if err := w.await(patience, func() error { return w.mustRun("swarm", "update", "--autolock=false") }); err != nil {
		return violated(keysWork, "%v", err)
	}
	return mend(w, nil)
}

// lockManagers turns autolock on. The command returns once the running managers have stored the key that it prints.
func (w *walk) lockManagers() (key string, err error) {
	out, ok := w.run(w.desk, "swarm", "update", "--autolock")
	if key = printedKey.FindString(out); !ok || key == "" {
		return "", fmt.Errorf("turn autolock on: %s", out)
	}
	return key, nil
}

func (w *walk) mustRun(args ...string) error {
	if out, ok := w.run(w.desk, args...); !ok {
		return errors.New(out)
	}
	return nil
}

func (w *walk) rotateSecrets() error {
	for _, r := range []struct{ rotate, changes string }{
		{rotate: "worker-token", changes: workerTokenPath},
		{rotate: "manager-token", changes: managerTokenPath},
		{rotate: "unlock-key", changes: unlockKeyPath},
		{rotate: "ca", changes: workerTokenPath}, // once the rotation has finished
	} {
		if err := w.rotateSecret(r.rotate, r.changes); err != nil {
			return err
		}
	}
	return nil
}

// rotateSecret starts a rotation, and waits until the secret at path has changed.
func (w *walk) rotateSecret(name, path string) error {
	before, err := get[swarmSecret](w, w.desk, path)
	if err != nil {
		return err
	}
	if _, err = request[struct{}](w, w.desk, http.MethodPost, "/skep/swarm/rotate/"+name, ""); err != nil {
		return err
	}
	return w.await(patience, func() error {
		after, err := get[swarmSecret](w, w.desk, path)
		if after == before {
			return fmt.Errorf("rotate/%s has not changed %s", name, path)
		}
		return err
	})
}

func (w *walk) restartAndUnlock() (err error) {
	unlock := w.unlockEach
	if !w.Script.Rented { // the firewall of rented machines keeps the laptop out
		if unlock, err = w.prepareLaptop(); err != nil {
			return err
		}
	}
	secret, err := get[swarmSecret](w, w.desk, unlockKeyPath)
	if err != nil {
		return err
	}
	for _, name := range aManager(w.names) {
		w.harm(name)
		w.world.Kill(name)
		w.start(name)
		if s, err := get[struct{ State string }](w, name, "/skep/swarm"); s.State != "locked" {
			return errors.Join(fmt.Errorf("%s is %q after a restart", name, s.State), err)
		}
	}
	return w.await(patience, func() error { return unlock(secret.UnlockKey) })
}

func (w *walk) unlockEach(key string) error {
	for _, name := range aManager(w.names) {
		if _, err := request[struct{}](w, name, http.MethodPost, "/skep/swarm/unlock", key); err != nil {
			return err
		}
	}
	return nil
}

// prepareLaptop gives the laptop an admin's context, and returns a function that unlocks the managers from there.
func (w *walk) prepareLaptop() (unlock func(key string) error, err error) {
	laptop := w.world.(Laptop)
	w.colleagues++
	name := fmt.Sprint("colleague", w.colleagues)
	file := w.path(name + ".dockercontext")
	if err := w.mustRun("credentials", "add", name, "--role", "admin", "--output", file); err != nil {
		return nil, err
	}
	if out, err := w.outside(laptop, "context", "import", name, file); err != nil {
		return nil, errors.New(out)
	}
	if out, _ := w.outside(laptop, "context", "curl", name); !strings.Contains(out, "cert.pem") {
		return nil, fmt.Errorf("the configuration for curl has no certificate: %s", out)
	}
	return func(key string) error {
		ctx, cancel := context.WithTimeout(w.ctx, commandLimit)
		defer cancel()
		out, err := laptop.RunOutside(ctx, key, "--context", name, "swarm", "unlock", "--all")
		w.note("laptop$ skep swarm unlock --all\n%s", out)
		return err
	}, nil
}
