package walktest

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

// This file has the ways in which a user rotates a secret, for the step rotate-under-fault (rotationfaults.go). The
// user has only the unlock keys that it has saved or received, and deletes the previous ones as early as the manual allows.

// rotationMethod is one way to rotate one secret.
type rotationMethod struct {
	name string
	// startsUnlocked is set if autolock is off before the rotation. It is on before all others.
	startsUnlocked bool
	// changes is the path of a token that must be different afterwards. It may be empty.
	changes string
	do      func(r *rotation) error
}

const (
	workerTokenPath  = "/skep/swarm/tokens/worker"
	managerTokenPath = "/skep/swarm/tokens/manager"
	unlockKeyPath    = "/skep/swarm/unlock-key"
	rotateKeyPath    = "/skep/swarm/rotate/unlock-key"
)

func rotationMethods() []rotationMethod {
	return []rotationMethod{
		{name: "worker-token", changes: workerTokenPath, do: (*rotation).rotateToken},
		{name: "manager-token", changes: managerTokenPath, do: (*rotation).rotateToken},
		{name: "ca", changes: workerTokenPath, do: (*rotation).rotateCA},
		{name: "autolock-on", startsUnlocked: true, do: func(r *rotation) error { return r.sendSavedKey("/skep/swarm/autolock") }},
		{name: "autolock-off", do: (*rotation).turnAutolockOff},
		{name: "key-saved", do: func(r *rotation) error { return r.sendSavedKey(rotateKeyPath) }},
		{name: "key-created", do: (*rotation).requestCreatedKey},
		{name: "key-docker", do: (*rotation).rotateAsDocker},
		{name: "key-cli", do: (*rotation).rotateWithCLI},
	}
}

// swarmReply has the fields that the user reads in the responses below /skep/swarm.
type swarmReply struct {
	Token, UnlockKey string
	NeedOldKey       []struct{ Hostname string }
	CARotation       *struct{ InProgress bool }
}

var printedKey = regexp.MustCompile(`SWMKEY-1-\S+`)

// save adds a key to those that the user holds.
func (r *rotation) save(key string) {
	if key != "" && !slices.Contains(r.keys, key) {
		r.keys = slices.Insert(r.keys, 0, key)
	}
}

// adopt notes that key is the swarm's now. It is empty if autolock is off.
func (r *rotation) adopt(key string, keepPrevious bool) {
	r.note("the user keeps the previous key: %t", keepPrevious)
	if !keepPrevious {
		r.keys = nil
	}
	r.save(key)
	r.current = key
}

// sendUntilOK repeats a request until it succeeds.
func (r *rotation) sendUntilOK(method, path, body string) (reply swarmReply, err error) {
	err = r.retry(func() error { return r.send(method, path, body, &reply) })
	return reply, err
}

func (r *rotation) rotateToken() error {
	reply, err := r.sendUntilOK(http.MethodPost, "/skep/swarm/rotate/"+r.method.name, "")
	r.token = reply.Token
	return err
}

func (r *rotation) rotateCA() error {
	if _, err := r.sendUntilOK(http.MethodPost, "/skep/swarm/rotate/ca", ""); err != nil {
		return err
	}
	return r.retry(func() error {
		var state swarmReply
		if err := r.send(http.MethodGet, "/skep/swarm", "", &state); err != nil {
			return err
		}
		return state.checkCARotated()
	})
}

func (s swarmReply) checkCARotated() error {
	if s.CARotation == nil || s.CARotation.InProgress {
		return errors.New("the rotation of the CA has not finished")
	}
	return nil
}

// sendSavedKey generates a key, and saves it before any manager can need it.
func (r *rotation) sendSavedKey(path string) error {
	secret := make([]byte, 32)
	_, _ = rand.Read(secret) // it never fails
	key := "SWMKEY-1-" + base64.RawStdEncoding.EncodeToString(secret)
	r.save(key)
	reply, err := r.sendUntilOK(http.MethodPost, path, key)
	if err == nil {
		r.adopt(key, len(reply.NeedOldKey) > 0)
	}
	return err
}

// requestCreatedKey lets the swarm create the key. After a failure the key may or may not have changed.
func (r *rotation) requestCreatedKey() error {
	var reply swarmReply
	if r.try(func() error { return r.send(http.MethodPost, rotateKeyPath, "", &reply) }) != nil {
		r.mayKeepKey = true
		return r.fetchKey(unlockKeyPath)
	}
	r.adopt(reply.UnlockKey, len(reply.NeedOldKey) > 0)
	return nil
}

// fetchKey gets the current key. That response names no managers, so the user then reads the swarm's state.
func (r *rotation) fetchKey(path string) error {
	reply, err := r.sendUntilOK(http.MethodGet, path, "")
	if err != nil {
		return err
	}
	r.save(reply.UnlockKey)
	var state swarmReply
	knowsState := r.send(http.MethodGet, "/skep/swarm", "", &state) == nil
	r.adopt(reply.UnlockKey, !knowsState || len(state.NeedOldKey) > 0)
	return nil
}

func (r *rotation) rotateAsDocker() error {
	err := r.retry(func() error {
		var swarm struct {
			Version struct{ Index uint64 }
			Spec    json.RawMessage
		}
		if err := r.send(http.MethodGet, "/swarm", "", &swarm); err != nil {
			return err
		}
		path := fmt.Sprintf("/swarm/update?rotateManagerUnlockKey=true&version=%d", swarm.Version.Index)
		return r.send(http.MethodPost, path, string(swarm.Spec), nil)
	})
	if err != nil {
		return err
	}
	return r.fetchKey("/swarm/unlockkey")
}

// keepPreviousKey starts the message with which skep names the managers that need the previous key.
const keepPreviousKey = "Keep the previous key."

// rotateWithCLI saves every key that is printed. After a failure it asks which key is valid, as the error advises.
func (r *rotation) rotateWithCLI() error {
	args := []string{"swarm", "unlock-key", "--rotate"}
	return r.retry(func() error {
		out, err := r.command(args...)
		key := printedKey.FindString(out)
		r.save(key)
		switch {
		case err == nil && key == "":
			return errors.New("the command has printed no key")
		case err == nil:
			r.adopt(key, strings.Contains(out, keepPreviousKey))
		case key != "":
			args = []string{"swarm", "unlock-key"}
			r.mayKeepKey = true
		}
		return err
	})
}

func (r *rotation) turnAutolockOff() error {
	return r.retry(func() error {
		out, err := r.command("swarm", "update", "--autolock=false")
		if err == nil {
			r.adopt("", strings.Contains(out, keepPreviousKey))
		}
		return err
	})
}

// checkRotated compares the swarm's secrets with those that the user had before, and with those that the user has now.
func (r *rotation) checkRotated(oldToken, oldKey string) error {
	if r.method.changes != "" {
		now, err := get[swarmReply](r.walk, r.desk, r.method.changes)
		switch {
		case err != nil:
			return err
		case now.Token == oldToken:
			return fmt.Errorf("%s has not changed", r.method.changes)
		case now.Token != cmp.Or(r.token, now.Token):
			return fmt.Errorf("%s is not the token that the user has received", r.method.changes)
		}
	}
	now, err := get[swarmReply](r.walk, r.desk, "/swarm/unlockkey")
	mustChangeKey := r.method.changes == "" && !r.mayKeepKey
	switch {
	case err != nil:
		return err
	case now.UnlockKey != r.current:
		return errors.New("the swarm's unlock key is not the one that the user has adopted")
	case mustChangeKey && now.UnlockKey == oldKey:
		return errors.New("the unlock key has not changed")
	}
	return nil
}
