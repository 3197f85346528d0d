package engine_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"skep/store"
	"skep/store/object"
)

func TestAccepted_OfAnOlderVersionOpenAgainOnceTheirWordingIsUpdated(t *testing.T) {
	w := newVolumeSwarm(t)
	w.m.store.Write(t, func(tx *store.Tx) {
		c := object.Copy(tx.Base().Cluster())
		c.Format = object.CurrentFormat
		tx.Update(c)
	})
	w.m.store.Write(t, func(tx *store.Tx) { tx.Create(&object.Notifier{ID: "n1", Name: "chat"}) })
	isOpenWith := func(reason string) bool {
		w.m.store.Write(t, func(tx *store.Tx) {
			stored, _ := tx.Base().Notifiers.Get("n1")
			n := object.Copy(stored)
			n.Error, n.Failing = reason, time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC).UnixNano()
			tx.Update(n)
		})
		return !strings.Contains(w.do("GET /skep/problems/accepted", "", ""), "notifier-fails")
	}
	isOpenWith("it does not answer")
	w.do("POST /skep/problems/accepted", `{"Problem":"notifier-fails"}`, "")
	w.m.store.Write(t, func(tx *store.Tx) {
		c := object.Copy(tx.Base().Cluster())
		asStoredBefore := c.Accepted[0]
		asStoredBefore.What = "notifier chat fails: it does not answer"
		c.Accepted = []object.Acceptance{asStoredBefore}
		tx.Update(c)
	})
	if isOpenWith("no response") {
		t.Fatal("the new wording has opened the problem")
	}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 49*time.Hour)
		defer cancel()
		_ = w.api.UpdateAcceptedWording(ctx) // it returns the context's error
	})
	if isOpenWith("no response") || !isOpenWith("wrong password") {
		t.Errorf("after two days, the acceptance must cover only today's reason: %+v", w.m.store.Snapshot().Cluster().Accepted)
	}
}
