package pace

// Signal sends to a channel of size 1, unless a signal is waiting there already.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
