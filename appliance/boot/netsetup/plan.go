package netsetup

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"skep/admin/config"
)

// spec is the settings of one device. Name is always set, and a VLAN is on a name.
type spec struct {
	config.Interface
	// named is false for a card that the settings do not mention.
	named bool
	// master is the bond of a card. Such a card has no other settings.
	master string
}

func (s spec) virtual() bool { return s.Bond != nil || s.VLAN != nil }

// plan returns the devices in the order in which they can be configured: cards, bonds,
// VLANs. It also returns the problems of settings that match no card, by part.
func plan(all []config.Interface, cards []Card) (specs []spec, problems map[string]string) {
	for _, c := range cards {
		specs = append(specs, cardSpec(all, c))
	}
	problems = map[string]string{}
	var vlans []spec
	for _, i := range all {
		for _, card := range missingCards(i, cards) {
			problems[card] = "no such network interface; " + describe(cards)
		}
		switch {
		case !(spec{Interface: i}).virtual():
		case slices.ContainsFunc(cards, func(c Card) bool { return c.Name == i.Name }):
			problems[i.Name] = "a physical network interface already has this name; choose another name for the bond or VLAN"
		case i.Bond != nil:
			specs = append(specs, spec{Interface: i, named: true})
		default:
			i.VLAN = &config.VLAN{ID: i.VLAN.ID, On: cmp.Or(cardName(cards, i.VLAN.On), i.VLAN.On)}
			vlans = append(vlans, spec{Interface: i, named: true})
		}
	}
	return append(specs, parentsFirst(vlans)...), problems
}

// parentsFirst moves the VLANs that are on other VLANs to the end.
func parentsFirst(vlans []spec) []spec {
	var outer, inner []spec
	for _, v := range vlans {
		if slices.ContainsFunc(vlans, func(p spec) bool { return p.Name == v.VLAN.On }) {
			inner = append(inner, v)
		} else {
			outer = append(outer, v)
		}
	}
	return append(outer, inner...)
}

// cardSpec returns the settings of a card. One that is not mentioned uses DHCP.
func cardSpec(all []config.Interface, c Card) spec {
	for _, i := range all {
		if i.Bond != nil && (slices.Contains(i.Bond.Of, c.Name) || slices.Contains(i.Bond.Of, c.MAC)) {
			return spec{Interface: config.Interface{Name: c.Name}, named: true, master: i.Name}
		}
	}
	for _, i := range all {
		if matches(i, c) {
			i.Name = c.Name
			return spec{Interface: i, named: true}
		}
	}
	return spec{Interface: config.Interface{Name: c.Name, DHCP: true}}
}

func matches(i config.Interface, c Card) bool {
	return i.Bond == nil && i.VLAN == nil && (i.Name == "" || i.Name == c.Name) && (i.MAC == "" || i.MAC == c.MAC)
}

// cardName returns the name of the card with a name or MAC, or "".
func cardName(cards []Card, id string) string {
	for _, c := range cards {
		if c.Name == id || c.MAC == id {
			return c.Name
		}
	}
	return ""
}

func missingCards(i config.Interface, cards []Card) []string {
	switch {
	case i.Bond != nil:
		return slices.DeleteFunc(slices.Clone(i.Bond.Of), func(id string) bool { return cardName(cards, id) != "" })
	case i.VLAN != nil, slices.ContainsFunc(cards, func(c Card) bool { return matches(i, c) }):
		return nil
	}
	return []string{strings.TrimSpace(i.Name + " " + i.MAC)}
}

func describe(cards []Card) string {
	var names []string
	for _, c := range cards {
		names = append(names, fmt.Sprintf("%s (%s)", c.Name, c.MAC))
	}
	return "this machine has " + cmp.Or(strings.Join(names, ", "), "none")
}
