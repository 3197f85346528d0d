package rotationtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/pki"
	"skep/pki/identity"
	"skep/store"
	"skep/store/object"
)

// simulate runs the plan.
func (w *world) simulate() {
	u := &user{w: w, tokens: map[string]string{}, retiredTokens: map[string]string{}}
	w.createSwarm(u)
	firstRoot := w.snapshot().Cluster().RootCA.Cert

	w.logf("--- the rotation")
	u.at = w.plan.Manager
	u.givesUp = w.plan.GivesUp
	w.arm()
	w.plan.Rotation.run(u)
	u.givesUp = false
	w.finishSteps()
	if w.plan.AwaitRepair {
		w.awaitRepair()
	}
	time.Sleep(w.plan.Linger)
	if w.plan.Tidies {
		_ = u.tidy() // then the old keys stay
	}

	w.logf("--- the power cut")
	w.cutAllPower(u)

	w.logf("--- the recovery")
	w.eventually("the swarm does not recover", func() error { u.unlockManagers(); return w.checkNodes() })
	w.checkSecrets()
	if u.rotatedCA && bytes.Equal(w.snapshot().Cluster().RootCA.Cert, firstRoot) {
		w.fail("an accepted CA rotation is lost", errors.New("the swarm has its first root"))
	}
	w.checkUnlockKey(u)
	w.checkTokens(u)
}

func (w *world) createSwarm(u *user) {
	w.powerOn(w.members()...)
	w.awaitAPI(w.members()...)
	for _, role := range []string{"worker", "manager"} {
		u.tokens[role] = u.token(role)
	}
	for _, m := range w.managers()[1:] {
		w.must(w.join(m, u.tokens["manager"]))
	}
	w.must(w.join(w.worker(), u.tokens["worker"]))
	u.createSecret("first")
	if w.plan.Autolock {
		u.sendOwnKey("/skep/swarm/autolock")
		w.eventually("autolock does not take effect", func() error { return w.checkKeystores(u) })
	}
	w.eventually("the swarm does not form", w.checkNodes)
	time.Sleep(300 * time.Millisecond) // the last writes are not to count as steps
}

func (w *world) awaitAPI(machines ...*machine) {
	w.eventually("a node does not start", func() error {
		for _, m := range machines {
			var powered bool
			w.locked(func() { powered = m.powered })
			if powered && m.serving() == nil {
				return fmt.Errorf("%s serves no API", m.name)
			}
		}
		return nil
	})
}

func (w *world) join(m *machine, token string) error {
	a := m.serving()
	return a.membership.Join(a.ctx, swarm.JoinRequest{JoinToken: token, RemoteAddrs: []string{w.leader().addr.String()}})
}

// cutAllPower restarts all machines, and lets the user unlock them.
func (w *world) cutAllPower(u *user) {
	w.locked(func() {
		for _, m := range w.members() {
			m.powerOffLocked()
		}
		w.disarmLocked()
	})
	w.powerOn(w.members()...)
	w.awaitAPI(w.members()...)
	locked := u.unlockManagers()
	if len(locked) == 0 {
		return
	}
	err := fmt.Errorf("none of the user's %d keys unlocks %v", len(u.keys), locked)
	if len(locked) > w.plan.Managers/2 {
		w.fail("the user is locked out", err)
	}
	w.fail("a minority of the managers stays locked", err)
}

// read returns the swarm's current state.
func (w *world) read() (*store.Snapshot, error) {
	a := w.leader().serving()
	if a == nil || a.membership == nil {
		return nil, errors.New("no manager leads")
	}
	ctx, cancel := context.WithTimeout(a.ctx, time.Second)
	defer cancel()
	s, err := a.membership.Store(ctx)
	if err != nil {
		return nil, err
	}
	return s.Snapshot(), nil
}

func (w *world) snapshot() (s *store.Snapshot) {
	w.eventually("the swarm loses its quorum", func() (err error) {
		s, err = w.read()
		return err
	})
	return s
}

// checkNodes returns nil if every node is ready, and has a certificate of the only root.
func (w *world) checkNodes() error {
	s, err := w.read()
	if err != nil {
		return err
	}
	if c := s.Cluster(); c.RootCA.Rotation != nil || c.RootDue() {
		return errors.New("the CA rotation is in progress")
	}
	var errs []error
	for _, m := range w.members() {
		if err := m.checkNode(s); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", m.name, err))
		}
	}
	return errors.Join(errs...)
}

func (m *machine) checkNode(s *store.Snapshot) error {
	a := m.serving()
	if a == nil || a.membership == nil {
		return errors.New("it is locked or does not run")
	}
	if err := a.membership.Trouble(); err != nil {
		return err
	}
	n, ok := s.Nodes.Get(a.membership.NodeID())
	if !ok || n.Status.State != swarm.NodeStateReady || !a.membership.HasSession() {
		return errors.New("it is not ready")
	}
	if m != m.w.worker() {
		if n.ManagerStatus == nil || n.ManagerStatus.Reachability != swarm.ReachabilityReachable {
			return errors.New("it is not a reachable manager")
		}
		if stats := a.membership.Stats(); stats == nil || stats.Raft == nil || stats.Raft.Voters != m.w.plan.Managers {
			return errors.New("it does not count all managers as voters")
		}
	}
	root, err := pki.ParseChain(s.Cluster().RootCA.Cert)
	if err != nil {
		return err
	}
	if !bytes.Equal(a.membership.TLSInfo().CertIssuerPublicKey, root[0].RawSubjectPublicKeyInfo) {
		return errors.New("its certificate is not of the current root")
	}
	return nil
}

func (w *world) checkSecrets() {
	stored := slices.Collect(w.snapshot().Secrets.All())
	for _, name := range w.secrets {
		isIntact := func(s *object.Secret) bool { return s.Spec.Name == name && bytes.Equal(s.Spec.Data, secretData(name)) }
		if !slices.ContainsFunc(stored, isIntact) {
			w.fail("a secret is lost", errors.New(name))
		}
	}
}

// checkUnlockKey lets the user fetch the key, which finishes a rotation that was interrupted.
func (w *world) checkUnlockKey(u *user) {
	var reply swarmReply
	u.insist(request{method: http.MethodGet, path: "/swarm/unlockkey"}, &reply)
	// A fetch after a failed request may come before that request takes effect.
	mayBeLate := w.plan.Rotation.name == "key-returned" || w.plan.Rotation.name == "key-docker"
	if !u.unconfirmed && !mayBeLate && reply.UnlockKey != u.current {
		w.fail("a confirmed change of the key is lost", errors.New("the API returns another key"))
	}
	u.confirm(reply.UnlockKey)
	w.eventually("the keystores do not follow the unlock key", func() error { return w.checkKeystores(u) })
	w.eventually("the old key stays needed", u.tidy)
}

// checkKeystores returns nil if the user's current key, and no other, would open each manager after a power cut.
func (w *world) checkKeystores(u *user) error {
	for _, m := range w.managers() {
		for i, key := range append([]string{""}, u.everHeld...) {
			switch opens := m.opensWith(key); {
			case key == u.current && !opens:
				return fmt.Errorf("the current key does not open %s", m.name)
			case key != u.current && opens && key == "":
				return fmt.Errorf("%s opens without a key", m.name)
			case key != u.current && opens:
				return fmt.Errorf("the retired key %d opens %s", i-1, m.name)
			}
		}
	}
	return nil
}

// opensWith tries a key, or "" for none, on a copy of the machine's keystore.
func (m *machine) opensWith(key string) bool {
	dir := filepath.Join(m.w.dir, "copy")
	m.w.must(os.RemoveAll(dir))
	m.w.must(os.Mkdir(dir, 0o700))
	files, err := os.ReadDir(m.dir)
	m.w.must(err)
	for _, f := range files {
		// This leaves out directories, and temporary files that have been renamed meanwhile.
		if content, err := os.ReadFile(filepath.Join(m.dir, f.Name())); err == nil {
			m.w.must(os.WriteFile(filepath.Join(dir, f.Name()), content, 0o600))
		}
	}
	var keys *identity.Keystore
	if key == "" {
		keys, err = identity.Open(dir)
	} else {
		secret, parseErr := identity.ParseUnlockKey(key)
		m.w.must(parseErr)
		keys, err = identity.Unlock(dir, secret)
	}
	if err != nil {
		return false
	}
	m.w.must(keys.Close())
	return true
}

func (w *world) checkTokens(u *user) {
	for role, held := range u.tokens {
		if u.token(role) != held {
			w.fail("a returned join token is not current", errors.New(role))
		}
	}
	w.powerOn(w.spare())
	w.awaitAPI(w.spare())
	for role, retired := range u.retiredTokens {
		if w.join(w.spare(), retired) == nil {
			w.fail("a retired join token admits a node", errors.New(role))
		}
	}
	role := "worker"
	if w.plan.Rotation.name == "manager-token" {
		role = "manager"
	}
	if err := w.join(w.spare(), u.token(role)); err != nil {
		w.fail("the join token admits no node", err)
	}
}
