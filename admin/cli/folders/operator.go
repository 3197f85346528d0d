package folders

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"skep/admin/cli/apiclient"
	"skep/admin/mounts"
)

// An operator may neither change a service that has a bind mount, nor copy a node's folder into a volume. This file
// gives both refusals their remedies.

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

// refuseCopy returns an error if an operator's deploy would replace a node's folder with a volume that lacks its data.
func refuseCopy(in mounts.Input, p mounts.Plan) error {
	for _, m := range p.Paths {
		if in.Swarm.Restricted && m.BecomesVolume() {
			return fmt.Errorf("nothing is deployed, because only an admin can copy %s from its node into volume %s. "+
				"Deploy once as an admin. Operators can deploy after that", m.Earlier.Data, m.Folder.Name)
		}
	}
	return nil
}
