package replica_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"skep/store/replica"
	"skep/store/storetest"
)

// A member that has only begun to look for the leader cannot know that there is none. The
// requests race with its start, so there are many of them, in many rounds.
func TestMember_ThatStartsWaitsForALeader(t *testing.T) {
	for round := 0; round < 200 && !t.Failed(); round++ {
		storetest.Bubble(t, func(t *testing.T) {
			t.Helper()
			m, err := replica.Open(inMemory(make([]*raft.InmemTransport, 1), nil)(0))
			if err != nil {
				t.Fatal(err)
			}
			var requests sync.WaitGroup
			began := time.Now()
			for range 200 {
				requests.Go(func() {
					if _, err := m.Read(t.Context()); time.Since(began) < time.Second {
						t.Errorf("round %d: the request did not wait: %v", round, err)
					}
				})
			}
			synctest.Wait()
			ran := make(chan error)
			go func() { ran <- m.Run(t.Context(), nil) }()
			t.Cleanup(func() {
				if err := <-ran; err != nil {
					t.Error(err)
				}
			})
			requests.Wait()
		})
	}
}
