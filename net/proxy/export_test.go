package proxy

// Held returns the number of requests that wait for the end of a gap.
func (s *Server) Held() (n int) {
	st := s.settled()
	for i := range st.routes {
		if g := st.routes[i].gap; g != nil {
			n += int(g.held.Load())
		}
	}
	return n
}
