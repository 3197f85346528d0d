package dockerraft

import "google.golang.org/protobuf/encoding/protowire"

// message is an encoded protocol buffer. We need only a few fields of swarmkit's and etcd's messages, and
// read them by their numbers, without their generated types. Whatever follows a malformed field is ignored.
type message []byte

// walk visits the encoded values of the fields with a number and a wire type.
func (m message) walk(number protowire.Number, kind protowire.Type, visit func(encoded []byte)) {
	for len(m) > 0 {
		n, k, tag := protowire.ConsumeTag(m)
		if tag < 0 {
			return
		}
		length := protowire.ConsumeFieldValue(n, k, m[tag:])
		if length < 0 {
			return
		}
		if n == number && k == kind {
			visit(m[tag : tag+length])
		}
		m = m[tag+length:]
	}
}

// each visits the values of a repeated field.
func (m message) each(number protowire.Number, visit func(message)) {
	m.walk(number, protowire.BytesType, func(encoded []byte) {
		value, _ := protowire.ConsumeBytes(encoded)
		visit(value)
	})
}

// field returns the value at a path of nested fields, or nil.
func (m message) field(path ...protowire.Number) message {
	for _, number := range path {
		var inner message
		m.each(number, func(value message) { inner = value })
		m = inner
	}
	return m
}

// number returns the value of an integer field, or 0 if it is missing.
func (m message) number(number protowire.Number) (value uint64) {
	m.walk(number, protowire.VarintType, func(encoded []byte) { value, _ = protowire.ConsumeVarint(encoded) })
	return value
}
