package buildspec

import (
	"fmt"
	"strings"
)

// DeployHeader is the header of POST /build that has a [Deploy]. Docker ignores it.
const DeployHeader = "Skep-Deploy"

// Deploy describes the skep stack deploy that a build belongs to.
type Deploy struct {
	// ID is random. The builds of one deploy run a shared step once, even without the cache.
	ID string
	// Umask is that of the checkout. Modes that follow from it are no reason to run a step again.
	Umask int64
	// Running is the image that the service has now, or "". Its steps count as cached, if the node has it.
	Running string
}

// String returns the value of [DeployHeader].
func (d Deploy) String() string {
	return strings.TrimSpace(fmt.Sprintf("%s %03o %s", d.ID, d.Umask, d.Running))
}

// ParseDeploy is the reverse of [Deploy.String]. It returns the zero Deploy for any other text.
func ParseDeploy(text string) (d Deploy) {
	if _, err := fmt.Sscanf(text, "%64s %o", &d.ID, &d.Umask); err != nil {
		return Deploy{}
	}
	if fields := strings.Fields(text); len(fields) > 2 {
		d.Running = fields[2]
	}
	return d
}
