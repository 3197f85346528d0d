package stackapi

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/registry"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/pipeline"
	"skep/admin/engine/swarmstate"
	"skep/admin/release"
	"skep/store/errkind"
	"skep/store/object"
)

// send carries out a step of a release with the rights of ctx's caller. now is the state in which the step was found
// due. The audit log gets the record that the same change would have as a request.
func (a *API) send(ctx context.Context, r *object.Release, step *object.ReleaseStep, now release.State) error {
	c := pipeline.Change{Cause: pipeline.Release, SkipsJobs: r.IsRollback() || step.Skips}
	if step.Auth != nil && *step.Auth != (registry.AuthConfig{}) {
		c.Auth = step.Auth
	}
	if step.Action != object.StepRemove {
		c.Spec = object.Copy(step.Spec)
		// Docker's client does the same, so that the specs of both compare equal.
		if named, err := reference.ParseNormalizedNamed(c.Spec.TaskTemplate.ContainerSpec.Image); err == nil {
			c.Spec.TaskTemplate.ContainerSpec.Image = reference.FamiliarString(reference.TagNameOnly(named))
		}
	}
	record := admin.NewRecord(admin.Caller(ctx))
	switch live := now.Service(step.Name); {
	case step.Action == object.StepCreate:
		record.Pattern, record.Status = "POST /services/create", http.StatusCreated
	case live == nil:
		return errkind.Errorf(errdefs.ErrNotFound, "it was removed during the release")
	case step.Action == object.StepRemove:
		record.Pattern, record.Object, record.Status = "DELETE /services/{id}", live.ID, http.StatusOK
	default:
		record.Pattern, record.Object, record.Status = "POST /services/{id}/update", live.ID, http.StatusOK
		record.Query, c.Version = "version="+live.Version.String(), live.Version
		// No Compose file has this counter of forced updates. Resetting it would restart the tasks.
		c.Spec.TaskTemplate.ForceUpdate = live.Spec.TaskTemplate.ForceUpdate
	}
	if step.Action != object.StepRemove {
		body, err := json.Marshal(c.Spec)
		if err != nil {
			return fmt.Errorf("encode the spec: %w", err)
		}
		record.Body = fmt.Sprintf("%x", sha256.Sum256(body))
	}
	var err error
	if admin.Caller(ctx).Role < admin.Operator {
		record.Decision = "deny"
		err = errkind.Errorf(errdefs.ErrPermissionDenied, "access denied: only an operator or an admin may change services")
	} else {
		err = a.change(ctx, record.Object, &c)
	}
	if err != nil {
		record.Status, _ = httpapi.StatusOf(err)
	} else if c.Old == nil {
		record.Object = c.New.ID
	}
	if auditErr := a.Audit(record); auditErr != nil {
		return fmt.Errorf("write audit record: %w", auditErr)
	}
	return err
}

// change takes the service with an ID through the pipeline, or a new one if id is empty.
func (a *API) change(ctx context.Context, id string, c *pipeline.Change) (err error) {
	defer func() { // a stored release is taken up by every leader, so a panic would end each manager in turn
		if cause := recover(); cause != nil {
			err = fmt.Errorf("change service: %v", cause)
		}
	}()
	if c.State, err = a.State.Read(ctx); err != nil {
		return err
	}
	if id != "" {
		if c.Old, err = swarmstate.FindService(c.State, id); err != nil {
			return err
		}
	}
	return a.Services.Change(ctx, c)
}
