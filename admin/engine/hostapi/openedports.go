package hostapi

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"

	"skep/store/datastore"
	"skep/store/tunnel"
)

// maxNamedPorts is how many ports a warning spells out.
const maxNamedPorts = 8

// openedWarnings tells of the ports that a new container opens to strangers.
func (a *ContainerAPI) openedWarnings(req container.CreateRequest) []string {
	what, advice := describeOpened(req)
	if what == "" || a.FacesInternet == nil || !a.FacesInternet() {
		return nil
	}
	return []string{fmt.Sprintf("the container opens %s to anyone who reaches this node, unless a firewall blocks that (see 'skep status'). To keep it private, %s", what, advice)}
}

func describeOpened(req container.CreateRequest) (what, advice string) {
	h := req.HostConfig
	isTool := h.AutoRemove && req.AttachStdout // such as a shell, which seldom listens
	switch {
	case h.NetworkMode == "none", h.NetworkMode == "host" && isTool:
		return "", ""
	case h.NetworkMode == "host":
		return "each port that it listens on", "make it listen on 127.0.0.1, or do not use the host network"
	case h.PublishAllPorts:
		return "each port that it exposes, except those of data stores,", "replace -P with -p 127.0.0.1::PORT"
	}
	private := map[string]string{} // by the ports' names
	for inner, bindings := range h.PortBindings {
		if datastore.IsSensitive(inner.Proto(), inner.Num()) {
			continue // it is private, or public by the user's label
		}
		for _, b := range bindings {
			if b.HostIP.IsValid() && !b.HostIP.IsUnspecified() && !tunnel.IsPublic(b.HostIP) {
				continue
			}
			name := fmt.Sprintf("port %s/%s", b.HostPort, inner.Proto())
			if b.HostPort == "" || b.HostPort == "0" {
				name = "a random port for " + inner.String()
			}
			private[name] = fmt.Sprintf("127.0.0.1:%s:%s", b.HostPort, strings.TrimSuffix(inner.String(), "/tcp"))
		}
	}
	names := slices.Sorted(maps.Keys(private))
	if len(names) == 0 {
		return "", ""
	}
	advice = "publish at 127.0.0.1, as in " + private[names[0]]
	if len(names) > maxNamedPorts {
		return fmt.Sprintf("%s and %d more", names[0], len(names)-1), advice
	}
	return strings.Join(names, ", "), advice
}
