package swarmapi

import (
	"cmp"
	"net/http"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/httpapi"
	"skep/store"
	"skep/store/object"
	"skep/store/unlockkey"
)

func (a *ClusterAPI) updateSwarm(_ http.ResponseWriter, r *http.Request) error {
	sent, body, err := httpapi.Peek[swarm.Spec](r)
	if err != nil {
		return err
	}
	present, err := httpapi.ParseJSON[presentFields](body)
	if err != nil {
		return err
	}
	version, err := objectVersion(r, "swarm")
	if err != nil {
		return err
	}
	sent.Name = cmp.Or(sent.Name, "default") // the only valid name; many clients leave it out
	if err = object.ValidateSwarm(sent); err != nil {
		return err
	}
	rotateWorker := httpapi.Flag(r, "rotateWorkerToken")
	rotateManager := httpapi.Flag(r, "rotateManagerToken")
	rotateKey := httpapi.Flag(r, "rotateManagerUnlockKey")
	if rotateKey {
		a.awaitConfirmation(r.Context())
	}
	c, err := a.editCluster(r.Context(), func(s *store.Snapshot, c *object.Cluster) error {
		switch {
		case sent.Name != c.Spec.Name:
			return httpapi.Invalid("modification of cluster name is not allowed")
		case !a.versions.current(s.Cluster(), version):
			return store.ErrSequence
		}
		spec := sent
		present.keepRoot(&spec, &c.Spec)
		rotateCA := spec.CAConfig.ForceRotate != c.Spec.CAConfig.ForceRotate || spec.CAConfig.SigningCACert != ""
		if rotateWorker || rotateManager || rotateKey || rotateCA {
			present.keepSections(&spec, &c.Spec)
		}
		if err := checkDefaults(&c.Spec, &spec); err != nil {
			return err
		}
		if err := a.changeCA(r.Context(), c, &spec.CAConfig); err != nil {
			return err
		}
		c.Spec = spec
		switch {
		case !spec.EncryptionConfig.AutoLockManagers:
			unlockkey.Set(c, nil, s.Index)
		case rotateKey && len(c.UnlockKey) > 0: // the first key is created when it is fetched
			unlockkey.Create(c)
		}
		return rotateTokens(c, rotateWorker, rotateManager)
	})
	if err == nil && !c.Spec.EncryptionConfig.AutoLockManagers { // the caller may delete the key next, also after a repeated request
		_, err = a.awaitManagers(r.Context(), nil)
	}
	return err
}

// presentFields tells the fields that an update omits, which are nil here, from those that it sets to zero. An update
// replaces the whole spec, as in Docker. The methods make the exceptions.
type presentFields struct {
	Orchestration, Raft, Dispatcher, TaskDefaults *struct{}

	CAConfig         *struct{ ForceRotate *uint64 }
	EncryptionConfig struct{ AutoLockManagers *bool }
}

// keepRoot ensures that omitting a field does not rotate the CA.
func (p presentFields) keepRoot(spec, old *swarm.Spec) {
	if p.CAConfig == nil || p.CAConfig.ForceRotate == nil {
		spec.CAConfig.ForceRotate = old.CAConfig.ForceRotate
	}
}

// keepSections keeps all omitted sections. A request that rotates a secret has a body only because the route needs one.
func (p presentFields) keepSections(spec, old *swarm.Spec) {
	if p.EncryptionConfig.AutoLockManagers == nil {
		spec.EncryptionConfig = old.EncryptionConfig
	}
	if spec.Labels == nil {
		spec.Labels = old.Labels
	}
	if p.Orchestration == nil {
		spec.Orchestration = old.Orchestration
	}
	if p.Raft == nil {
		spec.Raft = old.Raft
	}
	if p.Dispatcher == nil {
		spec.Dispatcher = old.Dispatcher
	}
	if p.TaskDefaults == nil {
		spec.TaskDefaults = old.TaskDefaults
	}
	if p.CAConfig == nil {
		spec.CAConfig = old.CAConfig
	}
}
