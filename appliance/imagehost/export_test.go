package imagehost

// Close closes the idle connections to nodes.
func (r *Relay) Close() { r.transport.CloseIdleConnections() }
