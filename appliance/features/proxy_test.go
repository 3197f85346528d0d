package features_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"

	"skep/appliance/features"
	"skep/appliance/manager"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

type unusedHost struct{ features.ProxyHost }

func TestProxy_OrdersNoCertificatesInARehearsal(t *testing.T) {
	// The loop that orders certificates is also the one that removes a record which no route needs.
	for _, rehearsal := range []int64{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			s := storetest.New(t)
			s.Write(t, func(tx *store.Tx) {
				tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat, Rehearsal: rehearsal})
			})
			s.Write(t, func(tx *store.Tx) {
				tx.Create(&object.Proxy{ID: object.ProxyID, Enabled: true, Directory: "https://127.0.0.1:1"})
				tx.Create(&object.Certificate{ID: "auto/shop.test", Host: "shop.test", Mode: "auto"})
			})
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan error, 1)
			loops := (&features.Proxy{Host: unusedHost{}}).Work().LeaderLoops
			m := manager.New(manager.Config{Store: s, NodeID: "m", Loops: loops, Logger: slog.New(slog.DiscardHandler)})
			go func() { done <- m.Run(ctx) }() // waited for below
			synctest.Wait()
			if snap := s.Snapshot(); (snap.Certificates.Len() == 1) != snap.Rehearsal() {
				t.Errorf("in a rehearsal: %t; %d records", snap.Rehearsal(), snap.Certificates.Len())
			}
			cancel()
			if err := <-done; !errors.Is(err, context.Canceled) {
				t.Errorf("Run: got %v, want that it was canceled", err)
			}
		})
	}
}
