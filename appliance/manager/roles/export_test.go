package roles

import "skep/store/object"

// Discounted returns the nodes whose status is written before a step.
func Discounted(v View, s Step) []*object.Node { return discounted(v, s) }
