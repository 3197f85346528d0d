package stackcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/client"

	"skep/store/labelspec"
)

// inOrder sends the updates of a stack's services after those of the services that they wait for.
// docker's command sends them in any order, so a service could take a job's last run for its next.
type inOrder struct {
	client.APIClient
	// unsent has, by name, the services that have not reached the swarm, with the names that each waits for.
	unsent map[string][]string
	held   []heldUpdate
	// warn gets the warnings that docker's command would drop. It may be nil.
	warn func(...string)
	// allSent is called when the swarm has the last service. It may be nil.
	allSent func()
}

type heldUpdate struct {
	id      string
	options client.ServiceUpdateOptions
}

func newInOrder(c client.APIClient, stack string, services []types.ServiceConfig) *inOrder {
	o := &inOrder{APIClient: c, unsent: map[string][]string{}}
	for _, s := range services {
		names, _ := labelspec.List(s.Deploy.Labels[labelspec.After]) // the swarm refuses a wrong list
		for _, name := range names {
			names = append(names, stack+"_"+name)
		}
		o.unsent[stack+"_"+s.Name] = names
	}
	return o
}

// ServiceCreate is never held, because the caller needs the service's ID.
func (o *inOrder) ServiceCreate(ctx context.Context, options client.ServiceCreateOptions) (client.ServiceCreateResult, error) {
	created, err := o.APIClient.ServiceCreate(ctx, options)
	if err != nil {
		return created, err
	}
	delete(o.unsent, options.Spec.Name)
	warnings, err := o.send(ctx, "")
	if o.warn != nil {
		o.warn(append(created.Warnings, warnings...)...)
	}
	return created, err
}

// ServiceUpdate returns the warnings and the error of all updates that were sent with this one.
func (o *inOrder) ServiceUpdate(ctx context.Context, id string, options client.ServiceUpdateOptions) (client.ServiceUpdateResult, error) {
	o.held = append(o.held, heldUpdate{id, options})
	warnings, err := o.send(ctx, id)
	return client.ServiceUpdateResult{Warnings: warnings}, err
}

// send sends the held updates that wait no longer. own is the ID of the service that the caller names.
func (o *inOrder) send(ctx context.Context, own string) (warnings []string, _ error) {
	for i := o.next(); i >= 0; i = o.next() {
		u := o.held[i]
		o.held = slices.Delete(o.held, i, i+1)
		delete(o.unsent, u.options.Spec.Name)
		result, err := o.APIClient.ServiceUpdate(ctx, u.id, u.options)
		if err != nil && u.id != own {
			err = fmt.Errorf("that is done, but service %s, which waits for it, is not updated: %w", u.options.Spec.Name, err)
		}
		if warnings = append(warnings, result.Warnings...); err != nil {
			return warnings, err
		}
	}
	if len(o.unsent) == 0 && o.allSent != nil {
		o.allSent()
	}
	return warnings, nil
}

// next returns the index of the held update to send, or -1.
func (o *inOrder) next() int {
	i := slices.IndexFunc(o.held, func(u heldUpdate) bool {
		return !slices.ContainsFunc(o.unsent[u.options.Spec.Name], func(name string) bool {
			_, waits := o.unsent[name]
			return waits
		})
	})
	if i < 0 && len(o.held) > 0 && len(o.held) >= len(o.unsent) {
		return 0 // a circle, which the swarm refuses by name
	}
	return i
}
