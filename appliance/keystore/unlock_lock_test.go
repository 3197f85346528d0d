package keystore

import (
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/pki/identity"
	"skep/pki/seal"
)

// locked is a lock over a keystore that key opens; boot makes it serve.
func locked(t *testing.T) (l *Lock, key seal.Secret, boot func()) {
	t.Helper()
	dir := t.TempDir()
	k, err := identity.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	key = seal.NewSecret()
	if err := errors.Join(k.Lock(key, 1), k.Close()); err != nil {
		t.Fatal(err)
	}
	settled := make(chan struct{})
	leave := func() (*identity.Keystore, error) { return identity.Abandon(dir) }
	l = NewLock(dir, leave, func() <-chan struct{} { return settled }, slog.New(slog.DiscardHandler))
	return l, key, func() { close(l.booted); close(settled) }
}

func TestLock_TakesOneKeyASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, key, boot := locked(t)
		const tries = 1000
		began := time.Now()
		for i := range tries {
			wrong := seal.NewSecret()
			if i%2 == 0 { // nearly right is as wrong as any
				copy(wrong, key)
				wrong[i%seal.KeySize] ^= 1
			}
			err := l.Unlock(t.Context(), wrong)
			if !errdefs.IsUnauthorized(err) || !strings.HasPrefix(err.Error(), "swarm could not be unlocked: invalid key provided") {
				t.Fatalf("try %d: got %v", i, err)
			}
		}
		if took := time.Since(began); took < (tries-1)*attemptPause {
			t.Errorf("%d tries took %s", tries, took)
		}
		if l.State() != swarm.LocalNodeStateLocked {
			t.Error("a wrong key opened it")
		}
		go func() { time.Sleep(3 * time.Second); boot() }()
		before := time.Now()
		if err := l.Unlock(t.Context(), key); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(before); took != 3*time.Second {
			t.Errorf("answered after %s, the node was up after 3 s", took)
		}
		if l.State() != swarm.LocalNodeStatePending {
			t.Error("is still locked")
		}
		if err := l.Unlock(t.Context(), key); !errdefs.IsConflict(err) {
			t.Errorf("unlocked twice: %v", err)
		}
		if err := (<-l.opened).Close(); err != nil {
			t.Fatal(err)
		}
	})
}

func TestLock_RefusesAllButOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, key, _ := locked(t)
		if err := l.Unlock(t.Context(), seal.NewSecret()); !errdefs.IsUnauthorized(err) {
			t.Fatal(err)
		}
		var tried, refused atomic.Int64
		var wg sync.WaitGroup
		for range 100 {
			wg.Go(func() {
				switch err := l.Unlock(t.Context(), seal.NewSecret()); {
				case errdefs.IsUnauthorized(err):
					tried.Add(1)
				case errdefs.IsResourceExhausted(err):
					refused.Add(1)
				default:
					t.Errorf("got %v", err)
				}
			})
		}
		wg.Wait()
		if tried.Load() != 1 || refused.Load() != 99 {
			t.Errorf("tried %d, refused %d", tried.Load(), refused.Load())
		}
		// A swarm without a quorum does not keep the operator waiting for ever.
		close(l.booted)
		before := time.Now()
		if err := l.Unlock(t.Context(), key); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(before); took != attemptPause+settleTimeout {
			t.Errorf("answered after %s", took)
		}
		if err := (<-l.opened).Close(); err != nil {
			t.Fatal(err)
		}
	})
}

func TestLock_EndsWhenTheNodeLeaves(t *testing.T) {
	l, key, boot := locked(t)
	boot()
	if err := l.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	k := <-l.opened
	if s := k.State(); s.Locked || !s.Left {
		t.Errorf("got %+v", s)
	}
	if err := l.Unlock(t.Context(), key); !errdefs.IsConflict(err) {
		t.Errorf("unlocked what it left: %v", err)
	}
	if err := k.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestLock_TryKeyIsRepeatableAndNeedsNoQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, key, _ := locked(t)
		l.Booted()
		refusesWrongKey := func() {
			if _, err := l.TryKey(t.Context(), seal.NewSecret()); !errdefs.IsUnauthorized(err) {
				t.Errorf("a wrong key while %s: got %v", l.State(), err)
			}
		}
		began := time.Now()
		refusesWrongKey()
		var callers sync.WaitGroup
		var unlocks atomic.Int32
		for range 5 {
			callers.Go(func() {
				if wasLocked, err := l.TryKey(t.Context(), key); err != nil {
					t.Error(err)
				} else if wasLocked {
					unlocks.Add(1)
				}
			})
		}
		callers.Wait()
		if took := time.Since(began); unlocks.Load() != 1 || took != attemptPause {
			t.Errorf("unlocked %d times after %s, want once after %s", unlocks.Load(), took, attemptPause)
		}
		refusesWrongKey()
	})
}
