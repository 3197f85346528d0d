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
	return []step{{name: "rotate-and-unlock", applies: hasLaptop, do: rotateAndUnlock}, pauseStep(), nodeAddStep()}
}

type swarmSecret struct{ Token, UnlockKey string }

func rotateAndUnlock(w *walk, _ []string) error {
	if err := mend(w, nil); err != nil {
		return err
	}
	w.run(w.desk, "swarm", "update", "--autolock")
	if err := w.rotateSecrets(); err != nil {
		return violated(keysWork, "%v", err)
	}
	if err := w.restartAndUnlock(); err != nil {
		return violated(keysWork, "%v", err)
	}
	// This also shows that the managers have a leader again.
	if err := w.await(patience, func() error { return w.mustRun("swarm", "update", "--autolock=false") }); err != nil {
		return violated(keysWork, "%v", err)
	}
	return mend(w, nil)
}

func (w *walk) mustRun(args ...string) error {
	if out, ok := w.run(w.desk, args...); !ok {
		return errors.New(out)
	}
	return nil
}

func (w *walk) rotateSecrets() error {
	for _, r := range []struct{ rotate, changes string }{
		{rotate: "worker-token", changes: "tokens/worker"},
		{rotate: "manager-token", changes: "tokens/manager"},
		{rotate: "unlock-key", changes: "unlock-key"},
		{rotate: "ca", changes: "tokens/worker"}, // once the rotation has finished
	} {
		before, err := get[swarmSecret](w, w.desk, "/skep/swarm/"+r.changes)
		if err != nil {
			return err
		}
		if _, err = request[struct{}](w, w.desk, http.MethodPost, "/skep/swarm/rotate/"+r.rotate, ""); err != nil {
			return err
		}
		err = w.await(patience, func() error {
			after, err := get[swarmSecret](w, w.desk, "/skep/swarm/"+r.changes)
			if after == before {
				return fmt.Errorf("rotate/%s has not changed %s", r.rotate, r.changes)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *walk) restartAndUnlock() (err error) {
	unlock := w.unlockEach
	if !w.Script.Rented { // the firewall of rented machines keeps the laptop out
		if unlock, err = w.prepareLaptop(); err != nil {
			return err
		}
	}
	secret, err := w.awaitUnlockKey()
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

// awaitUnlockKey asks every manager, because each responds once it has locked its keystore with the key.
func (w *walk) awaitUnlockKey() (secret swarmSecret, err error) {
	for _, name := range aManager(w.names) {
		if secret, err = get[swarmSecret](w, name, "/skep/swarm/unlock-key"); err != nil {
			break
		}
	}
	return secret, err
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
	if err := w.mustRun("credentials", "add", name, "--output", file); err != nil {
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
