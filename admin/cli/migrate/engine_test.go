// SPDX-License-Identifier: Apache-2.0

package migrate

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestAwaitFor_DoesNotBlameWhatTheDeadlineHasCutShort(t *testing.T) {
	for wholeLooks, want := range []string{"after 5s, cut short", "after 5s, the real obstacle"} {
		synctest.Test(t, func(t *testing.T) {
			looks := 0
			err := awaitFor(t.Context(), 5*time.Second, func(ctx context.Context) (string, error) {
				if looks++; looks <= wholeLooks {
					return "the real obstacle", nil
				}
				<-ctx.Done()
				return "cut short", nil
			})
			if fmt.Sprint(err) != want {
				t.Errorf("got %v, want %s", err, want)
			}
		})
	}
}
