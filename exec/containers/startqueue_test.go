package containers

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestStartQueue_FirstComeFirstServedAndUsersFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		queue := &startQueue{free: 2}
		var mu sync.Mutex
		var order []int
		var wg sync.WaitGroup
		begin := func(i int, l startPriority) {
			wg.Go(func() {
				release, err := queue.Acquire(t.Context(), l)
				if err != nil {
					t.Error(err)
					return
				}
				defer release()
				mu.Lock()
				order = append(order, i)
				mu.Unlock()
				time.Sleep(time.Second)
			})
			synctest.Wait()
		}
		for i := range 6 {
			begin(i, startedByNode)
		}
		begin(6, startedByUser)
		gone, leave := context.WithCancel(t.Context())
		wg.Go(func() {
			if _, err := queue.Acquire(gone, startedByUser); err == nil {
				t.Error("who left had a turn")
			}
		})
		synctest.Wait()
		leave()
		began := time.Now()
		wg.Wait()
		if want := []int{0, 1, 6, 2, 3, 4, 5}; !slices.Equal(order[:2], want[:2]) || !slices.Equal(sorted(order[2:4]), sorted(want[2:4])) || !slices.Equal(sorted(order[4:6]), sorted(want[4:6])) {
			t.Errorf("order %v, want %v but for those that begin together", order, want)
		}
		if took := time.Since(began); took != 4*time.Second || queue.free != 2 {
			t.Errorf("took %v, %d turns are free", took, queue.free)
		}
	})
}

func sorted(list []int) []int { return slices.Sorted(slices.Values(list)) }

// Starts that wait for a network do not keep the others from theirs.
func TestStartQueue_SlowOnesLetOthersBegin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		queue := &startQueue{free: 1}
		slow, err := queue.Acquire(t.Context(), startedByNode)
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		quick, err := queue.Acquire(t.Context(), startedByNode)
		if took := time.Since(began); err != nil || took != slowStart {
			t.Errorf("the next began after %v, %v", took, err)
		}
		quick()
		slow()
		slow()
		if queue.free != 1 {
			t.Errorf("%d turns are free, want 1", queue.free)
		}
	})
}
