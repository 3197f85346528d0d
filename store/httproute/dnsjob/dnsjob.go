// Package dnsjob is the DNS provider for zones that Skep has no built-in client for. It sets the TXT records of ACME
// challenges by a user's command, which it runs as a job of the swarm. The command gets the arguments "present" or
// "cleanup", the record's name and its value.
//
// A job and the secret with its credentials have the same name, and are created and removed together. A job that has
// failed stays for a while, so that its log can be read.
package dnsjob

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/ident"
	"skep/store/labelspec"
	"skep/store/object"
)

// The keys of the options of such a provider. They are stored.
const (
	OptionImage = "image"
	// OptionCommand is a list of arguments, in JSON.
	OptionCommand = "command"
	// OptionConstraint chooses the nodes. Without it they are the managers, which have the credentials anyway.
	OptionConstraint = "constraint"
)

const (
	prefix = "skep-dns-"
	// timeout bounds a job, with the pull of its image.
	timeout = 90 * time.Second
	// keep is the age at which Sweep removes a job. A job is left over if its command or its manager has failed.
	keep = 15 * time.Minute
)

// Provider runs a command for each change.
type Provider struct {
	store       store.Proposer
	template    swarm.ServiceSpec
	credentials string
}

// New returns the provider of a zone. credentials may be empty.
func New(s store.Proposer, zone string, options map[string]string, credentials string) (*Provider, error) {
	container := &swarm.ContainerSpec{Image: options[OptionImage]}
	if container.Image == "" {
		return nil, errors.New("image: specify the image that contains the command")
	}
	if text := options[OptionCommand]; text != "" && json.Unmarshal([]byte(text), &container.Args) != nil {
		return nil, errors.New("command: expected a JSON array of arguments")
	}
	constraint := options[OptionConstraint]
	if constraint == "" {
		constraint = "node.role==manager"
	}
	spec := swarm.ServiceSpec{
		Annotations: swarm.Annotations{Name: prefix + "job", Labels: map[string]string{labelspec.DNSZone: zone}},
		Mode:        swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{MaxConcurrent: new(uint64(1)), TotalCompletions: new(uint64(1))}},
		TaskTemplate: swarm.TaskSpec{
			ContainerSpec: container,
			Placement:     &swarm.Placement{Constraints: []string{constraint}},
			RestartPolicy: &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone},
		},
	}
	return &Provider{store: s, template: spec, credentials: credentials}, object.ValidateService(spec)
}

// Owns reports whether a service or a secret was created by this package.
func Owns(a swarm.Annotations) bool {
	return strings.HasPrefix(a.Name, prefix) && a.Labels[labelspec.DNSZone] != ""
}

// Add adds a value to a TXT record.
func (p *Provider) Add(ctx context.Context, name, value string) error {
	return p.run(ctx, "present", name+".", value)
}

// Remove removes a value from a TXT record.
func (p *Provider) Remove(ctx context.Context, name, value string) error {
	return p.run(ctx, "cleanup", name+".", value)
}

// run runs the command with further arguments as a job, waits for its end, and cleans up.
func (p *Provider) run(ctx context.Context, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	tx := store.Begin(p.store.Snapshot())
	job := p.create(tx, args)
	if _, err := p.store.Propose(ctx, tx); err != nil {
		return fmt.Errorf("create the job: %w", err)
	}
	ended, err := p.await(ctx, job)
	// If the command has failed, we keep its job for the log, and remove the zone's other failed jobs.
	// Otherwise we remove this job: it has succeeded, or is unfinished and must not change the record later.
	remove := func(_ *store.Snapshot, svc *object.Service) bool { return svc.ID == job.ID }
	if ended && err != nil {
		remove = func(s *store.Snapshot, svc *object.Service) bool {
			_, cause := outcome(s, svc.ID)
			sameZone := svc.Spec.Labels[labelspec.DNSZone] == job.Spec.Labels[labelspec.DNSZone]
			return svc.ID != job.ID && sameZone && errors.Is(cause, errFailed)
		}
		err = fmt.Errorf("%w (see 'docker service logs %s')", err, job.Spec.Name)
	}
	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	_ = removeJobs(ctx, p.store, remove) // Sweep removes what is left
	return err
}

// create adds a job to tx, with a secret for the credentials if there are any.
func (p *Provider) create(tx *store.Tx, args []string) *object.Service {
	spec := object.Copy(p.template)
	spec.Name = prefix + ident.NewID()[:8]
	container := spec.TaskTemplate.ContainerSpec
	container.Args = append(container.Args, args...)
	if p.credentials != "" {
		secret := new(object.Secret)
		secret.ID = ident.NewID()
		secret.Spec.Name = spec.Name
		secret.Spec.Labels = map[string]string{labelspec.DNSZone: spec.Labels[labelspec.DNSZone], labelspec.Rotate: "false"}
		secret.Spec.Data = []byte(p.credentials)
		tx.Create(secret)
		file := &swarm.SecretReferenceFileTarget{Name: "credentials", UID: "0", GID: "0", Mode: 0o444}
		container.Secrets = []*swarm.SecretReference{{SecretID: secret.ID, SecretName: spec.Name, File: file}}
	}
	return store.CreateService(tx, spec, nil)
}

var errFailed = errors.New("the command has failed")

// await waits for the end of a job. If ctx ends first or the job is removed, ended is false and err says why.
func (p *Provider) await(ctx context.Context, job *object.Service) (ended bool, err error) {
	for {
		ch := p.store.Since(0)
		if _, exists := ch.Snapshot.Services.Get(job.ID); !exists {
			return false, errors.New("the job of the command was removed")
		}
		if ended, err = outcome(ch.Snapshot, job.ID); ended {
			return true, err
		}
		select {
		case <-ch.Changed:
		case <-ctx.Done():
			return false, err
		}
	}
}

// outcome reports whether a job has ended. err is nil only if it has succeeded. For an unfinished job, err is the error
// to report if the caller stops waiting now.
func outcome(s *store.Snapshot, job string) (ended bool, err error) {
	state := "it has no task"
	for t := range s.Tasks.By(store.ByService, job) {
		state = strings.TrimSuffix(fmt.Sprintf("its task is %s: %s", t.Status.State, t.Status.Err), ": ")
		switch {
		case t.Status.State == swarm.TaskStateComplete:
			return true, nil
		case object.Ended(t.Status.State):
			return true, fmt.Errorf("%w: %s", errFailed, state)
		}
	}
	return false, fmt.Errorf("the command did not finish in time: %s", state)
}

// Sweep removes the jobs that are older than keep, with their secrets.
func Sweep(ctx context.Context, s store.Proposer, now time.Time) error {
	return removeJobs(ctx, s, func(_ *store.Snapshot, svc *object.Service) bool { return now.Sub(svc.CreatedAt) > keep })
}

// removeJobs removes the chosen ones among this package's jobs, and its secrets that are left without a job. It tries
// again if the state has changed meanwhile.
func removeJobs(ctx context.Context, s store.Proposer, chosen func(*store.Snapshot, *object.Service) bool) error {
	for {
		snap := s.Snapshot()
		tx := store.Begin(snap)
		stays := map[string]bool{}
		for svc := range snap.Services.All() {
			switch {
			case !Owns(svc.Spec.Annotations):
			case chosen(snap, svc):
				tx.Delete(svc)
			default:
				stays[svc.Spec.Name] = true
			}
		}
		for secret := range snap.Secrets.All() {
			if Owns(secret.Spec.Annotations) && !stays[secret.Spec.Name] {
				tx.Delete(secret)
			}
		}
		if tx.Empty() {
			return nil
		}
		if _, err := s.Propose(ctx, tx); !errors.Is(err, store.ErrSequence) || ctx.Err() != nil {
			return err
		}
	}
}
