package rotationtest

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/pki/identity"
	"skep/pki/seal"
)

// user follows docs/curl.md, and knows only what the API has returned.
type user struct {
	w *world
	// at is the index of the manager that gets the next request.
	at int
	// givesUp is set while the user stops at the first request that fails.
	givesUp bool

	// keys are the unlock keys that the user has saved, the newest first.
	keys []string
	// current is the key that the swarm has confirmed last. It is "" if autolock is off.
	current string
	// unconfirmed is set from the start of a change of the key until a response confirms the outcome.
	unconfirmed bool
	// everHeld has all keys that the user has had. Only the checks use it.
	everHeld []string
	// tokens has the result of the last rotation of a join token by role, and retiredTokens the token before it.
	tokens, retiredTokens map[string]string
	// rotatedCA is set once a rotation of the CA was accepted.
	rotatedCA bool
}

// swarmReply has the fields of the responses below /skep/swarm that curl.md uses.
type swarmReply struct {
	State, ID, Error string
	UnlockKey, Token string
	NeedOldKey       []struct{ ID, Hostname string }
	CARotation       struct{ InProgress bool }
}

// try sends a request once. Before that, the user unlocks the managers that have restarted.
func (u *user) try(req request, reply any) error {
	u.unlockManagers()
	managers := u.w.managers()
	for range managers {
		if a := managers[u.at].serving(); a != nil && a.membership != nil {
			break
		}
		u.at = (u.at + 1) % len(managers)
	}
	m := managers[u.at]
	if u.w.plan.Roams {
		u.at = (u.at + 1) % len(managers)
	}
	return m.curl(req, u.w.plan.Timeout, reply)
}

// repeat calls do until it succeeds, and reports whether it has.
func (u *user) repeat(do func() error) bool {
	if u.givesUp {
		return do() == nil
	}
	var failures int
	u.w.eventually("a request keeps failing", func() error {
		err := do()
		if hasStatus(err, http.StatusBadRequest) {
			u.w.fail("a request of the manual is invalid", err)
		}
		if failures++; err != nil && failures%3 == 0 {
			u.at = (u.at + 1) % u.w.plan.Managers
		}
		return err
	})
	return true
}

func (u *user) insist(req request, reply any) bool {
	return u.repeat(func() error { return u.try(req, reply) })
}

// unlockManagers tries all saved keys on each locked manager, and returns the managers that stay locked.
func (u *user) unlockManagers() (locked []string) {
	for _, m := range u.w.managers() {
		if a := m.serving(); a == nil || a.membership != nil {
			continue
		}
		opens := func(key string) bool {
			return m.curl(request{method: http.MethodPost, path: "/skep/swarm/unlock", body: key}, time.Minute, nil) == nil
		}
		if !slices.ContainsFunc(u.keys, opens) {
			locked = append(locked, m.name)
		}
	}
	return locked
}

func (u *user) save(key string) {
	if !slices.Contains(u.everHeld, key) {
		u.everHeld = append(u.everHeld, key)
	}
	u.keys = slices.Insert(slices.DeleteFunc(u.keys, func(k string) bool { return k == key }), 0, key)
	u.w.logf("user: saves key %d", slices.Index(u.everHeld, key))
}

// confirm notes the key that the swarm has now, or "" for none.
func (u *user) confirm(key string) {
	if key != "" {
		u.save(key)
	}
	u.current = key
	u.unconfirmed = false
}

func (u *user) deleteOldKeys() {
	u.keys = slices.DeleteFunc(u.keys, func(key string) bool {
		if key != u.current {
			u.w.logf("user: deletes key %d", slices.Index(u.everHeld, key))
		}
		return key != u.current
	})
}

func (u *user) state() (s swarmReply, err error) {
	err = u.try(request{method: http.MethodGet, path: "/skep/swarm"}, &s)
	if err == nil && s.ID == "" {
		err = fmt.Errorf("the manager is %s: %s", s.State, s.Error)
	}
	return s, err
}

// tidy deletes the old keys, unless the swarm's state says that they are needed or cannot be read.
func (u *user) tidy() error {
	if u.unconfirmed {
		return errors.New("the user does not know the swarm's key")
	}
	s, err := u.state()
	if err != nil {
		return err
	}
	if len(s.NeedOldKey) > 0 {
		return fmt.Errorf("the old key is needed by %v", s.NeedOldKey)
	}
	u.deleteOldKeys()
	return nil
}

// sendOwnKey saves a new key, and then makes it the swarm's.
func (u *user) sendOwnKey(path string) {
	key := identity.FormatUnlockKey(seal.NewSecret())
	u.save(key)
	u.unconfirmed = true
	var reply swarmReply
	if !u.insist(request{method: http.MethodPost, path: path, body: key, loss: lostSilently}, &reply) {
		return
	}
	u.confirm(key)
	if len(reply.NeedOldKey) == 0 {
		u.deleteOldKeys()
	}
}

// rotateKey lets the swarm make the new key. If that fails, the key may still have changed.
func (u *user) rotateKey() {
	u.unconfirmed = true
	var reply swarmReply
	if u.try(request{method: http.MethodPost, path: "/skep/swarm/rotate/unlock-key", loss: lostVisibly}, &reply) == nil {
		u.receive(reply.UnlockKey)
	} else if !u.givesUp {
		u.fetchKey("/skep/swarm/unlock-key")
	}
}

func (u *user) fetchKey(path string) {
	var reply swarmReply
	if u.insist(request{method: http.MethodGet, path: path, loss: lostVisibly}, &reply) {
		u.receive(reply.UnlockKey)
	}
}

func (u *user) receive(key string) {
	u.confirm(key)
	_ = u.tidy() // then the old keys stay
}

// update is 'docker swarm update'.
func (u *user) update(query string, autolock bool) error {
	var s swarm.Swarm
	if err := u.try(request{method: http.MethodGet, path: "/swarm"}, &s); err != nil {
		return err
	}
	s.Spec.EncryptionConfig.AutoLockManagers = autolock
	body, err := json.Marshal(s.Spec)
	u.w.must(err)
	path := fmt.Sprintf("/swarm/update?version=%d%s", s.Version.Index, query)
	return u.try(request{method: http.MethodPost, path: path, body: string(body), loss: lostSilently}, nil)
}

func (u *user) rotateKeyWithDocker() {
	u.unconfirmed = true
	if u.update("&rotateManagerUnlockKey=true", true) == nil || !u.givesUp {
		u.fetchKey("/swarm/unlockkey")
	}
}

func (u *user) lockWithDocker() {
	u.unconfirmed = true
	if u.repeat(func() error { return u.update("", true) }) {
		u.fetchKey("/swarm/unlockkey")
	}
}

func (u *user) turnAutolockOff() {
	u.unconfirmed = true
	if u.repeat(func() error { return u.update("", false) }) {
		u.receive("")
	}
}

func (u *user) token(role string) string {
	var reply swarmReply
	u.insist(request{method: http.MethodGet, path: "/skep/swarm/tokens/" + role}, &reply)
	return reply.Token
}

func (u *user) rotateToken(role string) {
	before := u.tokens[role]
	delete(u.tokens, role)
	var reply swarmReply
	if u.insist(request{method: http.MethodPost, path: "/skep/swarm/rotate/" + role + "-token", loss: lostSilently}, &reply) {
		u.tokens[role] = reply.Token
		u.retiredTokens[role] = before
	}
}

// rotateCA starts a rotation, and polls until it has finished.
func (u *user) rotateCA() {
	clear(u.tokens)
	if !u.insist(request{method: http.MethodPost, path: "/skep/swarm/rotate/ca", loss: lostSilently}, nil) {
		return
	}
	u.rotatedCA = true
	if u.givesUp {
		return
	}
	u.w.eventually("the CA rotation does not finish", func() error {
		s, err := u.state()
		if err == nil && (s.CARotation.InProgress || s.Error != "") {
			err = fmt.Errorf("the state is %+v", s)
		}
		return err
	})
}

// missRotations rotates the CA while a manager is down. The fault strikes when that manager returns.
func (u *user) missRotations() {
	u.w.locked(u.w.disarmLocked)
	absent := u.rotateWithoutManager()
	time.Sleep(time.Second) // the other nodes reconnect
	u.w.arm()
	u.w.powerOn(absent)
	for range 100 { // the checks come after the power cut
		time.Sleep(200 * time.Millisecond)
		u.unlockManagers()
		if a := absent.serving(); a != nil && a.membership != nil && a.membership.HasSession() {
			break
		}
	}
}

// missRotationsThenLoseManager makes the quorum depend on a manager that has missed the rotations.
func (u *user) missRotationsThenLoseManager() {
	w := u.w
	absent := u.rotateWithoutManager()
	w.finishSteps()
	w.awaitRepair()
	w.locked(func() {
		w.repairLocked()
		w.disarmLocked()
	})
	u.createSecret("missed")
	others := slices.DeleteFunc(slices.Clone(w.managers()), func(m *machine) bool { return m == absent })
	first := int(w.plan.Seed % uint64(len(others)))
	others = slices.Concat(others[first:], others[:first])
	minority := w.plan.Managers / 2
	w.powerOff(others[:minority]...)
	if w.plan.CutBeforeReturn {
		w.powerOff(w.members()...)
		w.powerOn(others[minority:]...)
		w.powerOn(w.worker())
	}
	w.powerOn(absent)
	w.eventually("a majority of the managers has no quorum", func() error { return u.tryCreateSecret("needed") })
}

func (u *user) rotateWithoutManager() (absent *machine) {
	absent = u.w.machines[u.w.plan.Absent]
	u.w.powerOff(absent)
	for range u.w.plan.Missed {
		u.rotateCA()
	}
	return absent
}

func (u *user) createSecret(name string) {
	u.repeat(func() error { return u.tryCreateSecret(name) })
}

func (u *user) tryCreateSecret(name string) error {
	body, err := json.Marshal(swarm.SecretSpec{Annotations: swarm.Annotations{Name: name}, Data: secretData(name)})
	u.w.must(err)
	err = u.try(request{method: http.MethodPost, path: "/secrets/create", body: string(body)}, nil)
	if err != nil && !hasStatus(err, http.StatusConflict) { // an earlier attempt has created it
		return err
	}
	u.w.secrets = append(u.w.secrets, name)
	return nil
}

func secretData(name string) []byte { return []byte("the value of " + name) }
