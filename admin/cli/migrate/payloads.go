package migrate

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
)

// originLabel has the ID that a secret or config has in Docker. With it, a command recognises the copy
// of an earlier one that was killed before it wrote the journal.
const originLabel = "migrated-from"

// payloads lists the secrets that Skep has, or its configs. kind is "secret" or "config".
type payloads struct {
	kind string
	// ids and origins have the ID and the value of [originLabel], by name.
	ids, origins map[string]string
}

func newPayloads(kind string) payloads {
	return payloads{kind: kind, ids: map[string]string{}, origins: map[string]string{}}
}

func (p payloads) add(id string, a swarm.Annotations) {
	p.ids[a.Name] = id
	p.origins[a.Name] = a.Labels[originLabel]
}

func (s *swarms) payloads(ctx context.Context) (secrets, configs payloads, err error) {
	secrets = newPayloads("secret")
	configs = newPayloads("config")
	secretList, secretErr := s.skep.SecretList(ctx, client.SecretListOptions{})
	for _, o := range secretList.Items {
		secrets.add(o.ID, o.Spec.Annotations)
	}
	configList, configErr := s.skep.ConfigList(ctx, client.ConfigListOptions{})
	for _, o := range configList.Items {
		configs.add(o.ID, o.Spec.Annotations)
	}
	return secrets, configs, errors.Join(secretErr, configErr)
}

func (s *session) copyPayloads(ctx context.Context, st *state) error {
	secrets, configs, err := s.payloads(ctx)
	if err != nil {
		return err
	}
	var errs []error
	for _, o := range st.Secrets {
		errs = append(errs, s.copyPayload(secrets, o.ID, o.Spec.Annotations, func(a swarm.Annotations) error {
			spec := swarm.SecretSpec{Annotations: a, Data: st.values.Secrets[o.ID], Templating: o.Spec.Templating}
			_, err := s.skep.SecretCreate(ctx, client.SecretCreateOptions{Spec: spec})
			return err
		}))
	}
	for _, o := range st.Configs {
		errs = append(errs, s.copyPayload(configs, o.ID, o.Spec.Annotations, func(a swarm.Annotations) error {
			spec := swarm.ConfigSpec{Annotations: a, Data: o.Spec.Data, Templating: o.Spec.Templating}
			_, err := s.skep.ConfigCreate(ctx, client.ConfigCreateOptions{Spec: spec})
			return err
		}))
	}
	return errors.Join(errs...)
}

// copyPayload creates a secret or config. It accepts one that has the name only if it is an earlier
// copy, because the values of secrets cannot be compared.
func (s *session) copyPayload(there payloads, id string, a swarm.Annotations, create func(swarm.Annotations) error) error {
	_, exists := there.ids[a.Name]
	// The label identifies a copy even if its command was killed before it wrote the journal. The
	// journal vouches for the name after a user has replaced the copy, which drops the label.
	isOurCopy := there.origins[a.Name] == id || s.journal.Copied[id]
	switch {
	case !exists:
		labels := map[string]string{}
		maps.Copy(labels, a.Labels)
		labels[originLabel] = id
		if err := create(swarm.Annotations{Name: a.Name, Labels: labels}); err != nil {
			return fmt.Errorf("%s %s: %w", there.kind, a.Name, err)
		}
	case !isOurCopy:
		return fmt.Errorf("the %s %s in Skep is not a copy of Docker's: remove it with 'skep %[1]s rm %[2]s'", there.kind, a.Name)
	}
	s.journal.Copied[id] = true
	return nil
}
