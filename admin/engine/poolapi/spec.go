package poolapi

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/platforms"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/httpapi"
)

// The labels are those of the first Swarm. All but the ID are lists in JSON.
const (
	// IDLabel stays the same when a container is rescheduled.
	IDLabel         = "com.docker.swarm.id"
	constraintLabel = "com.docker.swarm.constraints"
	affinityLabel   = "com.docker.swarm.affinities"
	rescheduleLabel = "com.docker.swarm.reschedule-policies"
)

// Spec is a request for a container.
type Spec struct {
	container.CreateRequest
	Name, platform string
	// Body is the request for the node: the expressions have moved from variables to labels.
	Body      []byte
	Platforms []swarm.Platform
	Filters   []Filter
	// searchesContainers: an affinity may match any container.
	searchesContainers bool
	reschedule         bool
	// needsVolumes: nodes that have a named volume are required, and not only preferred.
	needsVolumes bool
}

// ParseSpec reads the body of a request for a container. Parsing the result's body gives the
// same result.
func ParseSpec(body []byte, id, name, platform string) (*Spec, error) {
	s := &Spec{Name: strings.TrimPrefix(name, "/"), platform: platform}
	if err := json.Unmarshal(body, &s.CreateRequest); err != nil {
		return nil, httpapi.Invalid("invalid JSON: %v", err)
	}
	if s.Config == nil {
		return nil, httpapi.Invalid("config cannot be empty in order to create a container")
	}
	s.HostConfig = cmp.Or(s.HostConfig, &container.HostConfig{})
	if s.Labels == nil {
		s.Labels = map[string]string{}
	}
	s.Labels[IDLabel] = id
	err := cmp.Or(
		s.take("constraint:", constraintLabel, s.addConstraint),
		s.take("affinity:", affinityLabel, s.addAffinity),
		s.take("reschedule:", rescheduleLabel, s.setPolicy),
		s.parsePlatform(),
	)
	if err == nil {
		s.Body, err = withFields(body, document{"Env": s.Env, "Labels": s.Labels})
	}
	return s, err
}

// take moves the variables with a prefix to a label, and passes all its entries to add.
func (s *Spec) take(prefix, label string, add func(string) error) error {
	var list []string
	if text, ok := s.Labels[label]; ok && json.Unmarshal([]byte(text), &list) != nil {
		return httpapi.Invalid(`invalid label %s=%s: expected a JSON list, such as ["a==b"]`, label, text)
	}
	s.Env = slices.DeleteFunc(s.Env, func(v string) bool {
		entry, ok := strings.CutPrefix(v, prefix)
		if ok {
			list = append(list, entry)
		}
		return ok
	})
	for _, entry := range list {
		if err := add(entry); err != nil {
			return httpapi.Invalid("invalid %s%s: %v", prefix, entry, err)
		}
	}
	text, err := json.Marshal(list)
	if len(list) > 0 {
		s.Labels[label] = string(text)
	}
	return err
}

func (s *Spec) setPolicy(policy string) error {
	s.reschedule = policy == "on-node-failure"
	if !s.reschedule && policy != "off" {
		return httpapi.Invalid("want on-node-failure or off")
	}
	return nil
}

func (s *Spec) parsePlatform() error {
	if s.platform == "" {
		return nil
	}
	p, err := platforms.Parse(s.platform)
	if err != nil {
		return httpapi.Invalid("invalid platform: %v", err)
	}
	s.Platforms = []swarm.Platform{{OS: p.OS, Architecture: p.Architecture}}
	return nil
}

// withFields replaces fields of an object in JSON. The others stay as the client sent them,
// for the node to check.
func withFields(object []byte, fields document) ([]byte, error) {
	var sent map[string]json.RawMessage
	if err := json.Unmarshal(object, &sent); err != nil {
		return nil, httpapi.Invalid("invalid JSON: %v", err)
	}
	replaced, all := slices.Collect(maps.Keys(fields)), maps.Clone(fields)
	for key, value := range sent {
		if !slices.ContainsFunc(replaced, func(r string) bool { return strings.EqualFold(r, key) }) {
			all[key] = value
		}
	}
	return json.Marshal(all)
}
