package folders

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"skep/admin/cli/apiclient"
	"skep/admin/mounts"
)

// An operator may not change a service that has a bind mount, and a node's folder is copied only by an admin and only
// into a new volume. This file gives these refusals their remedies.

// bindRemedies returns the remedy for each bind mount of the project, by its path on the nodes.
func bindRemedies(in mounts.Input, p mounts.Plan) map[string]string {
	remedies := map[string]string{}
	for _, m := range p.Paths {
		if !m.IsOnNodes() {
			continue
		}
		remedy := "Deploy as an admin"
		if m.Here.HasFiles() {
			remedy = p.Remedy(in, m)
		}
		remedies[m.NodePath] = fmt.Sprintf("Only an admin can change a service while %s is a bind mount. %s", m.Key, remedy)
	}
	return remedies
}

// Explain adds the remedy to a server's refusal that names one of the project's bind mounts.
func (p *Plan) Explain(err error) error {
	refusal, isRefused := errors.AsType[*apiclient.ServerError](err)
	if !isRefused || refusal.Status != http.StatusForbidden {
		return err
	}
	for source, remedy := range p.bindRemedies {
		if strings.Contains(refusal.Text, " "+source+" ") {
			return fmt.Errorf("%w\n%s", err, remedy)
		}
	}
	return err
}

// refuseCopy returns an error if a deploy would replace a node's folder with a volume that lacks its data.
func refuseCopy(in mounts.Input, p mounts.Plan) error {
	for _, m := range p.Paths {
		switch {
		case !m.BecomesVolume():
		case m.Folder.Filled && m.Folder.Takes(): // the service has returned to the folder after a failed release
			return fmt.Errorf("nothing is deployed, because volume %s is an earlier copy of %s, and is missing what service %s has written since. "+
				"If you need nothing in that volume, run 'skep volume rm %[1]s', and deploy again as an admin", m.Folder.Name, m.Earlier.Data, m.Service.Name)
		case in.Swarm.Restricted && !m.Folder.Exists:
			return fmt.Errorf("nothing is deployed, because only an admin can copy %s from its node into volume %s. "+
				"Deploy once as an admin. Operators can deploy after that", m.Earlier.Data, m.Folder.Name)
		}
	}
	return nil
}
