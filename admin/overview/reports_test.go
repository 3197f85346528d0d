package overview_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"skep/admin/overview"
	"skep/admin/problems"
)

func TestReports_AreNotRequestedAtEachEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reports overview.Reports
		var last problems.Reports
		requests := 0
		for range 24 {
			last = reports.Get(t.Context(), func(context.Context) problems.Reports {
				requests++
				return problems.Reports{More: requests}
			})
			time.Sleep(250 * time.Millisecond)
		}
		if requests != 2 || last.More != 2 {
			t.Errorf("%d requests in 6 s, and the answer of number %d", requests, last.More)
		}
	})
}
