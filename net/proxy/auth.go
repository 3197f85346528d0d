package proxy

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"runtime"
	"sync"
	"time"

	"golang.org/x/crypto/bcrypt"
)

const maxRemembered = 4096

// passwords checks the passwords of all routes. Anybody can make it compute a hash, so it uses at most
// half of the processors, and clients and routes take turns.
type passwords struct {
	wait  time.Duration
	salt  string
	slots chan struct{}

	mu    sync.RWMutex
	right map[[sha256.Size]byte]bool // guarded by mu
}

func newPasswords(wait time.Duration) *passwords {
	return &passwords{
		wait: wait, salt: rand.Text(), right: map[[sha256.Size]byte]bool{},
		slots: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)),
	}
}

// check reports whether a user has the password. It fails if its turn does not come in time.
func (p *passwords) check(ctx context.Context, c *client, r *route, user, password string) (bool, error) {
	hash, known := r.Users[user]
	key := sha256.Sum256([]byte(p.salt + hash + ":" + password))
	if p.remembers(key) {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, p.wait)
	defer cancel()
	for _, turn := range []chan struct{}{c.login, r.login, p.slots} {
		select {
		case turn <- struct{}{}:
			defer func() { <-turn }()
		case <-ctx.Done():
			return false, ctx.Err()
		}
		if p.remembers(key) { // a browser sends many requests at once
			return true, nil
		}
	}
	if !known {
		hash = costliest(r.Users) // the time does not tell which users exist
	}
	right := bcrypt.CompareHashAndPassword([]byte(hash), []byte(password)) == nil && known
	if right {
		p.remember(key)
	}
	return right, nil
}

func costliest(users map[string]string) (hash string) {
	most := 0
	for _, h := range users {
		if cost, err := bcrypt.Cost([]byte(h)); err == nil && cost > most {
			hash, most = h, cost
		}
	}
	return hash
}

func (p *passwords) remembers(key [sha256.Size]byte) bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.right[key]
}

func (p *passwords) remember(key [sha256.Size]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for other := range p.right {
		if len(p.right) < maxRemembered {
			break
		}
		delete(p.right, other)
	}
	p.right[key] = true
}
