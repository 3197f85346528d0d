package tasks

import "skep/store/pace"

// A node asks a task for its routes only while the task is new. But a web server may run for months in front of an
// application that is released every day, and only its responses show whether the site works.

// Recheck makes the node ask the tasks of a service again, as if they were new.
func (x *Executor) Recheck(serviceID string) {
	x.waiting.Range(func(key, signal any) bool {
		if key.(*Controller).a.Task.ServiceID == serviceID {
			pace.Signal(signal.(chan struct{}))
		}
		return true
	})
}

// rechecks returns the channel that [Executor.Recheck] signals, until stop is called.
func (c *Controller) rechecks() (_ <-chan struct{}, stop func()) {
	signal := make(chan struct{}, 1)
	c.x.waiting.Store(c, signal)
	return signal, func() { c.x.waiting.Delete(c) }
}
