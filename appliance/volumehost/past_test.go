package volumehost

import "time"

// AwaitBase waits until the base of a volume's copy is built.
func (h *Host) AwaitBase(id string) { h.bases.end(id, time.Minute) }
