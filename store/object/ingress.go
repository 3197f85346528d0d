package object

import (
	"fmt"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
)

// ValidateSource returns an error if the value of [labelspec.IngressSource] is not valid.
func ValidateSource(labels map[string]string) error {
	switch value, ok := labels[labelspec.IngressSource]; {
	case !ok, value == labelspec.SourcePreserve, value == labelspec.SourceSNAT:
		return nil
	default:
		return invalid("label %s: %q is neither %q nor %q", labelspec.IngressSource, value, labelspec.SourcePreserve, labelspec.SourceSNAT)
	}
}

// Source returns how a service with these labels wants clients' addresses
// treated.
func Source(labels map[string]string) string {
	if labels[labelspec.IngressSource] == labelspec.SourceSNAT {
		return labelspec.SourceSNAT
	}
	return labelspec.SourcePreserve
}

// InMesh reports whether a port is published by the routing mesh, on all nodes.
func InMesh(p swarm.PortConfig) bool {
	return p.PublishMode == "" || p.PublishMode == swarm.PortConfigPublishModeIngress
}

// Carried reports whether the routing mesh supports a protocol.
func Carried(p network.IPProtocol) bool { return p == "" || p == network.TCP || p == network.UDP }

// PublishedAs explains what users may not expect of a service's ports in the
// routing mesh. Both results are empty if there is nothing. They depend only on
// the service, so every node returns the same.
//
// source is why the service does not see the addresses of some or all of its
// clients. unserved names the ports that do not work.
func PublishedAs(labels map[string]string, ports []swarm.PortConfig) (source, unserved string) {
	published, foreign, late := 0, 0, false
	for _, p := range ports {
		if !InMesh(p) {
			continue
		}
		published++
		switch {
		case !Carried(p.Protocol):
			foreign++
		case published > labelspec.KeptPorts:
			late = true
		}
	}
	if foreign > 0 {
		unserved = fmt.Sprintf("%d of %d published ports: the routing mesh supports only tcp and udp", foreign, published)
	}
	switch {
	case published == foreign:
	case Source(labels) == labelspec.SourceSNAT:
		source = fmt.Sprintf("snat: set by the label %s", labelspec.IngressSource)
	case late:
		source = fmt.Sprintf("snat on all but the first %d published ports", labelspec.KeptPorts)
	}
	return source, unserved
}
