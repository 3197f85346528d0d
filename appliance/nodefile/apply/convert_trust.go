package apply

import (
	"errors"
	"fmt"
	"path"

	"github.com/opencontainers/go-digest"

	"skep/admin/config"
	"skep/exec/trust"
)

// TrustPolicy returns the rules of the node file with their keys. A key that cannot be read is
// left out, so its rule trusts less.
func TrustPolicy(rules []config.TrustRule) (policy trust.Policy, _ error) {
	var unread []error
	for i, r := range rules {
		rule := trust.Rule{Match: r.Match, FromRegistry: r.FromRegistry, Allow: r.Allow, Deny: r.Deny}
		for _, d := range r.Digests {
			rule.Digests = append(rule.Digests, digest.Digest(d))
		}
		for j, m := range r.Keys {
			keys, err := trustKeys(m, j)
			if err != nil {
				unread = append(unread, fmt.Errorf("images.trust[%d].keys: %w", i, err))
			}
			rule.Keys = append(rule.Keys, keys...)
		}
		policy = append(policy, rule)
	}
	return policy, errors.Join(unread...)
}

func trustKeys(m config.Material, position int) ([]trust.Key, error) {
	text, err := m.Read()
	if err != nil {
		return nil, err
	}
	name := m.String()
	if !path.IsAbs(name) {
		name = fmt.Sprintf("keys[%d]", position)
	}
	return trust.ParseKeys(name, text)
}
