package problems

// unmoved finds containers of the pool whose rescheduling has failed.
func unmoved(f Facts) (all []Problem) {
	for _, c := range f.Unmoved {
		all = append(all, New(ContainerUnmoved, c.Name).
			WithDetails(
				c.Error,
				"the leader keeps trying; to abandon the container: skep config rm "+quoted(c.ConfigName()),
			).
			WithHint("skep config inspect --pretty "+quoted(c.ConfigName())))
	}
	return all
}
