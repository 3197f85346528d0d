// Package wire defines the messages between a node's agent and the leader.
//
// A session is one connection. Either side may send a [Message] at any time. A message
// is one CBOR value in a frame: its length as four bytes in big-endian order, then the
// value, at most [MaxFrame] bytes.
//
// Decoding is strict: an unknown field or key, a duplicate key, an empty message or one
// with more than one part ends the session. Bad contents do not, because the next
// session would bring the same:
//
//   - Texts of programs, kernels and users are made valid UTF-8 when they are sent and
//     received ([Encode]).
//   - A task's status is shortened until it fits ([NewTaskStatus]).
//   - An object that cannot be decoded, or fits in no frame, is left out of its set and
//     logged.
//   - Impossible values are removed from a message ([Message.Prune]); messages that the
//     receiver does not expect are ignored.
//
// A session begins with these messages, and continues with changes:
//
//	agent                                 manager
//	Hello ─────────────────────────────►
//	      ◄───────────────────────────── Welcome (or Error)
//	      ◄───────────────────────────── Swarm
//	      ◄───────────────────────────── Assignments, complete, in parts
//	Acknowledge ───────────────────────►
//	Statuses ──────────────────────────►
//	      ◄───────────────────────────── Acknowledge
//	Heartbeat ─────────────────────────►
//	      ◄───────────────────────────── Heartbeat, with the next period
//	      ◄───────────────────────────── Assignments, incremental
//	Describe ──────────────────────────►
//	ImageInventory, complete, then ────►
//	changes
//	      ◄───────────────────────────── OpenStream: request for a stream
//
// [Conn.Receive] returns only well-formed messages. The package does not authenticate
// the other side, which the owner of the connection does, and keeps no state between
// messages.
package wire
