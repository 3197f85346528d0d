package proxyhost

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
			WithDetails(fmt.Sprintf("%d of the last %d requests on this route failed", r.Failed, r.All)).
			WithHint(fmt.Sprintf("skep http logs --wide --status %s %s  # shows the task and the cause of each", status, r.Service)))
	}
	for _, r := range t.Refusals {
		kind, why, advice := explain(r)
		all = append(all, problems.New(kind, "", why).
			WithPart(r.Reason).
			WithDetails(fmt.Sprintf("%d refused so far", r.Count), advice).
			WithHint("skep http logs  # shows the latest requests and their clients"))
	}
	return all
}

// explain returns the kind of problem, the cause and the remedy for one reason for which the proxy refuses clients.
func explain(r proxy.Refusal) (kind problems.Kind, why, advice string) {
	const spread = "spread the traffic over more nodes"
	switch r.Reason {
	case proxy.RefusedClient:
		return problems.ProxyLimits, "the client " + r.Who + " has too many connections or requests",
			"if that client is a load balancer, add its address to 'skep http enable --trusted-proxies' or '--proxy-protocol'"
	case proxy.RefusedRate:
		return problems.ProxyLimits, "a rate limit was exceeded (status 429), most recently by " + r.Who,
			"raise the limit in the label skep.http.rate-limit or, if that client is a load balancer, add its address to 'skep http enable --trusted-proxies'"
	case proxy.RefusedLogins:
		return problems.ProxyLimits, "too many login attempts for service " + r.Who + " are waiting to be checked", "somebody may be trying to guess passwords"
	case proxy.RefusedBalancer:
		return problems.ProxyRefuses, r.Who + " does not send a valid PROXY protocol header",
			"enable the PROXY protocol on the load balancer, or remove its address from 'skep http enable --proxy-protocol'"
	case proxy.RefusedLoop:
		return problems.RedirectLoop, r.Who,
			"configure the CDN or load balancer to connect with HTTPS (at Cloudflare, the SSL mode 'Full (strict)'), or to send X-Forwarded-Proto, and then list its addresses in 'skep http enable --trusted-proxies'"
	case proxy.RefusedShare:
		return problems.ProxyRefuses, "service " + r.Who + " has used up its share of the proxy's capacity; the rest is reserved for other services", spread
	case proxy.RefusedMemory:
		return problems.ProxyRefuses, "it has reached its memory limit", spread
	case proxy.RefusedFiles:
		return problems.ProxyRefuses, "it has reached its limit of open files", "raise the limit of open files for the node's process"
	}
	return problems.ProxyRefuses, "it is at full capacity", spread
}
