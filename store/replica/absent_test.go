package replica_test

import (
	"fmt"
	"testing"
	"time"

	"skep/store"
	"skep/store/storetest"
)

func TestMember_GetsEntriesAsSoonAsItIsBack(t *testing.T) {
	for _, away := range []int{2, 25, 33, 300} { // seconds
		t.Run(fmt.Sprint(away), func(t *testing.T) {
			storetest.Bubble(t, func(t *testing.T) {
				t.Helper()
				c := storetest.NewCluster(t, storetest.Config{Size: 3})
				leader := c.Leader()
				follower, index := (leader+1)%3, uint64(0)
				c.Stop(follower)
				for i := range away {
					index = write(t, c.Member(leader), func(tx *store.Tx) { tx.Create(secret(fmt.Sprint(i), fmt.Sprint(i))) })
					<-time.After(time.Second)
				}
				c.Start(follower)
				<-time.After(1200 * time.Millisecond)
				if got := c.Member(follower).Snapshot().Index; got < index {
					t.Errorf("it is at %d, want %d", got, index)
				}
			})
		})
	}
}
