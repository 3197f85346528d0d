package ca

import (
	"fmt"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/pki"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func TestRule_ARotationDoesNotTimeOutWhileRenewalsFail(t *testing.T) {
	root, err := pki.NewRoot(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct {
		renewed       int // of three managers and a worker, in that order
		externalFails bool
		want          action
	}{
		"nobody has renewed":               {0, false, extend},
		"only the leader has renewed":      {1, false, extend},
		"a running manager is behind":      {2, false, extend},
		"a worker is behind":               {3, false, finish},
		"the CA has failed for the worker": {3, true, extend},
		"the CA has failed afterwards":     {4, true, finish},
	} {
		s := storetest.New(t)
		s.Write(t, func(tx *store.Tx) {
			c := new(object.Cluster)
			c.ID = "swarm"
			c.RootCA.Rotation = &object.RootRotation{Phase: object.RotationIssue, Cert: root.PEM(), Deadline: time.Now().UnixNano()}
			tx.Create(c)
			for i := range 4 {
				n := new(object.Node)
				n.ID, n.Status.State = fmt.Sprint("n", i), swarm.NodeStateReady
				if i < 3 {
					n.ManagerStatus = &swarm.ManagerStatus{Reachability: swarm.ReachabilityReachable}
				}
				if i < tt.renewed {
					n.Description.TLSInfo.CertIssuerPublicKey = root.Cert.RawSubjectPublicKeyInfo
				}
				tx.Create(n)
			}
		})
		if got := plan(s.Snapshot(), time.Now(), renewalBatch{batch: 1}, tt.externalFails); got.do != tt.want {
			t.Errorf("%s: %q, want %q", name, got.do, tt.want)
		}
	}
}
