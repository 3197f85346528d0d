package volumetest

import (
	"regexp"
	"strings"
	"time"

	"skep/appliance/e2e/nodetest/pagetest"
)

// page is a page of the manual on a rig.
type page struct {
	*rig
	*pagetest.Page
}

// openPage begins with the page that describes the bucket.
func openPage(r *rig) *page {
	r.tb.Helper()
	return &page{r, pagetest.Open(r.tb, "grow.md", r.outside, r.binary, r.Docker)}
}

// next types the page's next command. The scheduler chooses other nodes than the page's example, so
// the given ones replace the node that the command names.
func (p *page) next(part string, nodes ...string) string {
	p.tb.Helper()
	command := p.Take(part)
	if len(nodes) > 0 {
		command = regexp.MustCompile(`mgr\d`).ReplaceAllString(command, strings.Join(nodes, " "))
	}
	return p.Shell(p.manager, command)
}

// shown returns the instant that a command printed in parentheses.
func (p *page) shown(out string) time.Time {
	p.tb.Helper()
	at, err := time.Parse(time.DateTime, p.Find(out, `old \((.*?)\)`))
	must(p.tb, err)
	return at
}
