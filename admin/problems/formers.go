package problems

import "fmt"

// FormerUse is a service outside of a stack that has a former version of the stack's secret or config.
type FormerUse struct {
	Service, Stack string
	// Kind is secret or config. Former is the name of the version of Name that the service has.
	Kind, Name, Former string
}

func formerUses(f Facts) (all []Problem) {
	for _, u := range f.FormerUses {
		all = append(all, New(FormerVersion, u.Service, u.Kind, u.Name, u.Stack).WithPart(u.Kind+" "+u.Name).
			WithDetails("that version is now called "+u.Former).
			WithHint(fmt.Sprintf("skep %s update %s  # updates all services that use it to the current version", u.Kind, quoted(u.Name))))
	}
	return all
}
