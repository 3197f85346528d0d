package hostaccess

import (
	"context"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/rights"
	"skep/store"
	"skep/store/custody"
	"skep/store/errkind"
	"skep/store/object"
	"skep/store/volumes"
)

// An operator must not reach the host through a secret or a config either. There are two ways: to replace
// one that an admin's service with access to the host will mount, and to learn the password of a backup
// target. An operator could first end the use that protects the object, so its present uses are not enough to decide.
// Secrets and configs therefore carry two lasting marks, hidden labels of package custody, which this file sets and
// checks: "only admins may change it", and "an operator may know its data".

// reachesHost reports whether a spec gives access to the host, so that only an admin can have written it. It uses
// only the snapshot, and asks no node for its networks or volumes.
func reachesHost(s *store.Snapshot, spec swarm.ServiceSpec) bool {
	o := withSecrets(rights.Objects{
		Networks: func() ([]network.Inspect, error) { return nil, nil },
		Volumes:  func() ([]rights.VolumeName, error) { return rights.OfServices(s.Services.All()), nil },
	}, s)
	access, _ := rights.Service(spec, o) // those functions do not fail
	return access != ""
}

// MarkMounted reserves for admins the secrets and configs of each spec that has access to the host. Pass the spec
// that the transaction replaces or removes, too, because its secrets and configs may have been stored without marks.
func MarkMounted(tx *store.Tx, specs ...swarm.ServiceSpec) {
	for _, spec := range specs {
		c := spec.TaskTemplate.ContainerSpec
		if mountsPayloads(c) && reachesHost(tx.Base(), spec) {
			custody.MarkMounted(tx, c)
		}
	}
}

func mountsPayloads(c *swarm.ContainerSpec) bool {
	return c != nil && len(c.Secrets)+len(c.Configs) > 0
}

// Marks returns a function that marks the secrets and configs of a spec which the caller has written: as known to an
// operator if the caller is one, or else as reserved for admins if the spec has access to the host. Marks may ask the
// nodes for their volumes, so call it before the transaction, and its result inside.
func (gd *Guard) Marks(ctx context.Context, s *store.Snapshot, spec swarm.ServiceSpec) func(*store.Tx) {
	c := spec.TaskTemplate.ContainerSpec
	switch {
	case !mountsPayloads(c):
		return func(*store.Tx) {}
	case admin.Caller(ctx).Role < admin.Admin:
		// An operator's task can print what it mounts, so that never becomes a backup target.
		return gd.marking(ctx, c, custody.MarkKnown)
	}
	// The error is ignored: a node that does not answer must not stop an admin. Nor is it a reason to mark,
	// which would take an ordinary config away from the operators.
	if access, _ := rights.Service(spec, gd.SwarmObjects(ctx, s)); access == "" {
		return func(*store.Tx) {}
	}
	return gd.marking(ctx, c, custody.MarkMounted)
}

// marking returns a function that applies mark to a container. A mark rewrites its secret, and a project's files are
// too large for one transaction, so those are marked at once and one by one.
func (gd *Guard) marking(ctx context.Context, c *swarm.ContainerSpec, mark func(*store.Tx, *swarm.ContainerSpec)) func(*store.Tx) {
	for i, ref := range c.Secrets {
		if !api.IsPartName(ref.SecretName) {
			continue
		}
		err := gd.State.Change(ctx, func(_ *store.Snapshot, tx *store.Tx) error {
			mark(tx, &swarm.ContainerSpec{Secrets: c.Secrets[i : i+1]})
			return nil
		})
		if err != nil {
			break // the caller's transaction marks the rest, or fails
		}
	}
	return func(tx *store.Tx) { mark(tx, c) }
}

// IsAdminsStack reports whether a service of a stack has access to the host.
func IsAdminsStack(s *store.Snapshot, name string) bool {
	for o := range s.Services.All() {
		if o.Spec.Labels[volumes.StackLabel] == name && reachesHost(s, o.Spec) {
			return true
		}
	}
	return false
}

// DisownImage removes the label com.docker.stack.image from spec if a caller below admin gives the service an image
// that differs from it. The label has the image as the stack's file names it, and Docker's client keeps the running
// image while the label matches the file. An admin's next deploy could otherwise give the operator's image a mount of
// the host.
func DisownImage(ctx context.Context, spec *swarm.ServiceSpec) {
	const label = "com.docker.stack.image"
	c := spec.TaskTemplate.ContainerSpec
	if c == nil || admin.Caller(ctx).Role >= admin.Admin {
		return
	}
	if named := spec.Labels[label]; named != "" && !isImageOf(named, c.Image) {
		delete(spec.Labels, label)
	}
}

// isImageOf reports whether image is the reference name, possibly pinned to a digest.
func isImageOf(name, image string) bool {
	normal := func(ref string) string {
		if named, err := reference.ParseNormalizedNamed(ref); err == nil {
			return reference.TagNameOnly(named).String()
		}
		return ref
	}
	unpinned, _, _ := strings.Cut(image, "@")
	return normal(name) == normal(image) || normal(name) == normal(unpinned)
}

// AllowChange returns an error if a caller below admin wants to replace or remove a secret or config that is reserved
// for admins. The admin's next deploy would mount any object of that name in a service with access to the host.
func AllowChange(ctx context.Context, s *store.Snapshot, kind, id string, a swarm.Annotations) error {
	if admin.Caller(ctx).Role >= admin.Admin {
		return nil
	}
	// A stored object may have no marks although it needs them, so the present uses count, too.
	uses := custody.UsesIn(s)
	ofSwarm := slices.ContainsFunc(uses[id], func(u custody.Use) bool { return u.Service == nil }) // such as a backup target
	ofHost := slices.ContainsFunc(uses.Services(id, custody.Mount), func(svc *object.Service) bool { return reachesHost(s, svc.Spec) })
	isAdmins := custody.Marked(a.Labels) || ofSwarm || ofHost
	if !isAdmins {
		return nil
	}
	return errkind.Errorf(errdefs.ErrPermissionDenied, "access denied: %s %s is or was used as a backup target or by a service with access to the host, "+
		"so changing or removing it requires the %s role. You can use another name", kind, a.Name, admin.Admin)
}

// CheckNewTarget refuses a secret as a backup target if an operator may know its password: one has written
// it, or may have made a service that mounts it. stack, which may be empty, is being deployed together with
// the target, so its services do not count.
func CheckNewTarget(s *store.Snapshot, name, stack string) error {
	secret := volumes.SecretNamed(s, name)
	if secret == nil || custody.OnlyAdminsUse(s, secret) {
		return nil
	}
	if custody.Known(secret) {
		return httpapi.Invalid("cannot use secret %s as a backup target: an operator created it or added it to a service, and therefore might know its password, "+
			"which would decrypt the swarm's keys. Create a new secret with a different password", name)
	}
	// A stored secret may have no marks although it needs them, so the services that mount it now count, too.
	for _, svc := range custody.UsesIn(s).Services(secret.ID, custody.Mount) {
		sameStack := stack != "" && svc.Spec.Labels[volumes.StackLabel] == stack
		mayBeOperators := !sameStack && !reachesHost(s, svc.Spec)
		if mayBeOperators {
			return httpapi.Invalid("service %s has read secret %s, so it cannot be a backup target, whose password decrypts the swarm's keys. "+
				"Create a new secret with a different password. If you trust the service, remove the secret from it, set the backup target, and then add the secret again", svc.Spec.Name, name)
		}
	}
	return nil
}
