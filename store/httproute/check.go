package httproute

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/errkind"
	"skep/store/httpspec"
	"skep/store/labelspec"
	"skep/store/object"
)

// maxRoutes is the most bytes of a service's routes with their users. They go to the nodes as one item.
const maxRoutes = 56 << 10

// Draft is a state with the changes that earlier steps of a deploy would make.
type Draft struct {
	State *store.Snapshot
	// Services are by name; nil stands for one that is removed.
	Services map[string]*object.Service
	// Secrets has the data of secrets by name.
	Secrets map[string][]byte
}

// Check refuses a spec because of its routes, or of the proxy's ports. old is nil for a new service.
// Labels that do not change are not checked again, so a service can always be scaled.
func (d Draft) Check(old *object.Service, spec swarm.ServiceSpec, now time.Time) error {
	var was swarm.ServiceSpec
	if old != nil {
		was = old.Spec
	}
	var err error
	if port := TakenPort(Proxy(d.State), spec); port != 0 {
		err = fmt.Errorf("port '%d' is already in use by the HTTP proxy: "+
			"publish another port, or give the service the labels skep.http.host and skep.http.port instead", port)
	}
	if err == nil && !maps.Equal(misplaced(was), misplaced(spec)) {
		err = checkPlace(spec)
	}
	if err == nil && !maps.Equal(ours(was.Labels), ours(spec.Labels)) {
		err = d.checkRoutes(spec, now)
	}
	if err != nil {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "%v", err)
	}
	return nil
}

// TakenPort returns a port of the proxy that a service publishes, or 0. p is nil if it is not enabled.
// Host mode is allowed if the proxy runs on some nodes only.
func TakenPort(p *object.Proxy, spec swarm.ServiceSpec) uint32 {
	if p == nil || spec.EndpointSpec == nil {
		return 0
	}
	for _, port := range spec.EndpointSpec.Ports {
		taken := port.PublishedPort == httpspec.PortHTTP || port.PublishedPort == httpspec.PortHTTPS
		if taken && (port.Protocol == "" || port.Protocol == network.TCP) && (object.InMesh(port) || len(p.Constraints) == 0) {
			return port.PublishedPort
		}
	}
	return 0
}

// ours returns the labels that this package checks.
func ours(labels map[string]string) map[string]string {
	labels = maps.Clone(labels)
	maps.DeleteFunc(labels, func(label, _ string) bool { return !httpspec.Ours(label) && label != labelspec.IngressIPv6 })
	return labels
}

// misplaced returns those of them that the container has.
func misplaced(spec swarm.ServiceSpec) map[string]string {
	if c := spec.TaskTemplate.ContainerSpec; c != nil {
		return ours(c.Labels)
	}
	return nil
}

func checkPlace(spec swarm.ServiceSpec) error {
	labels := slices.Sorted(maps.Keys(misplaced(spec)))
	if len(labels) == 0 {
		return nil
	}
	return fmt.Errorf("label %s is among the container's labels, where it has no effect: "+
		"put it below deploy.labels in a stack file, or set it with --label", labels[0])
}

func (d Draft) checkRoutes(spec swarm.ServiceSpec, now time.Time) error {
	if _, err := httpspec.IPv6(spec.Labels, false); err != nil {
		return err
	}
	routes, err := httpspec.Parse(spec.Labels)
	if err != nil || len(routes) == 0 {
		return err
	}
	if object.IsJob(spec.Mode) {
		return fmt.Errorf("label %s: a job cannot have HTTP routes", routes[0].Label("host"))
	}
	if err := d.checkWildcards(routes); err != nil {
		return err
	}
	if err := d.checkSecrets(spec.Annotations, routes, now); err != nil {
		return err
	}
	for name, theirs := range d.others(spec.Name) {
		if err := beside(routes, theirs, name); err != nil {
			return err
		}
	}
	return nil
}

// others yields the routes of all services but one, with the service's name.
func (d Draft) others(but string) func(func(string, []httpspec.Route) bool) {
	return func(yield func(string, []httpspec.Route) bool) {
		for svc := range d.State.Services.All() {
			if _, drafted := d.Services[svc.Spec.Name]; !drafted && svc.Spec.Name != but && !yield(svc.Spec.Name, Routes(d.State, svc)) {
				return
			}
		}
		for _, name := range slices.Sorted(maps.Keys(d.Services)) {
			if d.Services[name] == nil || name == but {
				continue
			}
			if routes, _ := httpspec.Parse(d.Services[name].Spec.Labels); !yield(name, routes) {
				return
			}
		}
	}
}

func beside(routes, theirs []httpspec.Route, service string) error {
	for i := range routes {
		for j := range theirs {
			if err := routes[i].Beside(&theirs[j], "service "+service); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d Draft) checkSecrets(service swarm.Annotations, routes []httpspec.Route, now time.Time) error {
	encoded, err := object.Encode(routes)
	if err != nil {
		return err
	}
	size := len(encoded)
	for i := range routes {
		r := &routes[i]
		if r.TLS == httpspec.FromSecret {
			if err := d.checkPair(service, r, now); err != nil {
				return err
			}
		}
		users, err := d.Users(service, r)
		if err != nil {
			return err
		}
		for name, hash := range users {
			size += len(name) + len(hash) + 5
		}
	}
	if size > maxRoutes {
		return fmt.Errorf("labels skep.http.*: the routes of a service, including their users, are limited to %d KiB", maxRoutes>>10)
	}
	return nil
}

func (d Draft) checkPair(service swarm.Annotations, r *httpspec.Route, now time.Time) error {
	pair, err := d.KeyPair(service, r)
	if err != nil {
		return err
	}
	if now.After(pair.Leaf.NotAfter) {
		err = errors.New("expired on " + pair.Leaf.NotAfter.UTC().Format(time.DateOnly))
	}
	if pair.Leaf.NotBefore.After(now.Add(time.Hour)) { // a clock may be a little behind
		err = errors.New("is not valid before " + pair.Leaf.NotBefore.UTC().Format(time.DateTime))
	}
	for _, host := range r.Names() {
		if len(pair.Leaf.DNSNames) == 0 {
			err = errors.New("has no subjectAltName, without which browsers refuse it")
		} else if pair.Leaf.VerifyHostname(host) != nil {
			err = fmt.Errorf("is not for %s, but for %q", host, strings.Join(pair.Leaf.DNSNames[:min(5, len(pair.Leaf.DNSNames))], ", "))
		}
	}
	if err != nil {
		return fmt.Errorf("label %s: the certificate in secret %s %w", r.Label("tls"), r.Secret, err)
	}
	return nil
}

// SecretsOf returns the IDs of the secrets that the routes of a service need.
func SecretsOf(s *store.Snapshot, svc *object.Service) (ids []string) {
	for _, r := range Routes(s, svc) {
		for _, name := range []string{r.Secret, r.Auth} {
			if id, _, ok := (Draft{State: s}).secret(svc.Spec.Annotations, name); ok {
				ids = append(ids, id)
			}
		}
	}
	return ids
}
