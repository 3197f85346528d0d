package appliance

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/moby/moby/api/types/registry"
	"github.com/opencontainers/go-digest"

	"skep/admin/config"
	"skep/admin/engine"
	"skep/exec/trust"
)

// trustPolicy returns the rules of the node file with their keys. A key that cannot be read is
// left out, so its rule trusts less.
func trustPolicy(rules []config.TrustRule) (policy trust.Policy, _ error) {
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

// checkTrust returns this node's decision about an image.
func (n *node) checkTrust(ctx context.Context, ref string, auth *registry.AuthConfig) (engine.TrustDecision, error) {
	d, err := n.transfers.CheckTrust(ctx, ref, auth)
	return engine.TrustDecision{Image: ref, Node: n.host.hostname, Trusted: d.Trusted, Rule: d.Rule, Reason: d.Reason}, err
}

// taskImages is the image store for tasks.
type taskImages struct{ watchedImages }

// Complete is false for a pinned image that lacks evidence. The task then pulls it, and so
// looks for signatures with its service's credentials. A tag is pulled in any case.
func (t taskImages) Complete(ref string) bool {
	return t.Store.Complete(ref) && (!strings.Contains(ref, "@") || !t.LacksEvidence(ref))
}
