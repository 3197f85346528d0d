package appliance

import (
	"fmt"
	"strconv"

	"skep/admin/problems"
	"skep/net/proxy"
)

// troubles converts the HTTP proxy's report of failing routes and refused clients into problems for "skep status".
func troubles(t proxy.Troubles) (all []problems.Problem) {
	for _, r := range t.Routes {
		status := "5xx"
		if r.Cause == proxy.CauseHung {
			status = strconv.Itoa(proxy.StatusGone) // the clients gave up, so the log has no 5xx for them
		}
		all = append(all, problems.New(problems.RouteFailing, r.Service, r.Site, r.Cause).
			WithPart(r.Name).
			WithDetails(fmt.Sprintf("%d of its last %d requests there have failed", r.Failed, r.All)).
			WithHint(fmt.Sprintf("skep http logs --wide --status %s %s  # shows the task and the cause of each", status, r.Service)))
	}
	for _, r := range t.Refusals {
		kind, why, advice := explain(r)
		all = append(all, problems.New(kind, "", why).
			WithPart(r.Reason).
			WithDetails(fmt.Sprintf("%d refusals so far", r.Count), advice).
			WithHint("skep http logs  # shows the latest requests and their clients"))
	}
	return all
}

// explain returns the kind of problem, the cause and the remedy for one reason for which the proxy refuses clients.
func explain(r proxy.Refusal) (kind problems.Kind, why, advice string) {
	const spread = "spread the visitors over more nodes"
	switch r.Reason {
	case proxy.RefusedClient:
		return problems.ProxyLimits, "the client " + r.Who + " has too many connections or requests",
			"if that is a balancer, name it in --trusted-proxies or --proxy-protocol of skep http enable"
	case proxy.RefusedRate:
		return problems.ProxyLimits, "a rate limit answers with status 429, last to " + r.Who,
			"raise the label skep.http.rate-limit, or if that client is a balancer, name it in --trusted-proxies of skep http enable"
	case proxy.RefusedLogins:
		return problems.ProxyLimits, "too many passwords for service " + r.Who + " wait to be checked", "somebody may be guessing them"
	case proxy.RefusedBalancer:
		return problems.ProxyRefuses, r.Who + " sends no valid header of the PROXY protocol",
			"turn that on at the balancer, or take the address out of --proxy-protocol of skep http enable"
	case proxy.RefusedLoop:
		return problems.RedirectLoop, r.Who,
			"make it connect with HTTPS (at Cloudflare, the SSL mode 'Full (strict)'), or let it send X-Forwarded-Proto and list its addresses in 'skep http enable --trusted-proxies'"
	case proxy.RefusedShare:
		return problems.ProxyRefuses, "service " + r.Who + " has used up its share, and the rest is kept for other services", spread
	case proxy.RefusedMemory:
		return problems.ProxyRefuses, "its memory is used up", spread
	case proxy.RefusedFiles:
		return problems.ProxyRefuses, "it can't open more files", "raise the limit of open files for the node's process"
	}
	return problems.ProxyRefuses, "it has as many as it can take", spread
}
