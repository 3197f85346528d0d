package openapitest

import "reflect"

// route says what a route does. Its role and its audit come from the node's own table.
type route struct {
	summary, details string
	// params are those of the query and the headers.
	params         params
	takes, returns body
	// status is that of a success, unless it is 200.
	status int
}

// body is that of a request or a response. The zero value stands for none.
type body struct {
	contentType string
	// value is the type of the JSON value, or of each value of a stream. It is nil for text and bytes.
	value      reflect.Type
	isStream   bool
	isOptional bool
	// mayBeText is set if the bare value can take the place of the JSON.
	mayBeText bool
}

func jsonOf[T any]() body { return body{contentType: jsonType, value: reflect.TypeFor[T]()} }

func streamOf[T any](contentType string) body {
	return body{contentType: contentType, value: reflect.TypeFor[T](), isStream: true}
}

func jsonOrText[T any]() body {
	b := jsonOf[T]()
	b.mayBeText = true
	return b
}

func optional(b body) body {
	b.isOptional = true
	return b
}

func (b body) asRequest(g *schemas) message {
	return message{Content: b.content(g), Required: b.contentType != "" && !b.isOptional}
}

func (b body) content(g *schemas) map[string]mediaType {
	var m mediaType
	switch {
	case b.contentType == "":
		return nil
	case b.isStream:
		m.ItemSchema = g.of(b.value)
	case b.value != nil:
		m.Schema = g.of(b.value)
	}
	content := map[string]mediaType{b.contentType: m}
	if b.mayBeText {
		content[plainText.contentType] = mediaType{}
	}
	return content
}

type params []parameter

func query(name, description string, s schema) parameter {
	return parameter{Name: name, In: "query", Description: description, Schema: &s}
}

func text(name, about string) parameter    { return query(name, about, schema{Type: "string"}) }
func integer(name, about string) parameter { return query(name, about, schema{Type: "integer"}) }
func boolean(name, about string) parameter { return query(name, about, schema{Type: "boolean"}) }

func list(name, about string) parameter {
	return query(name, about, schema{Type: "array", Items: &schema{Type: "string"}})
}

func header(name, about string) parameter {
	return parameter{Name: name, In: "header", Description: about, Schema: &schema{Type: "string"}}
}

func required(p parameter) parameter {
	p.Required = true
	return p
}
