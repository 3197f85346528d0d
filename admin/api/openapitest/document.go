package openapitest

// document is the content of docs/openapi.json. It and the types below mirror the objects of OpenAPI 3.1 with the
// same names, as far as that file uses them. The generator writes these types, and [Load] reads them back.
type document struct {
	OpenAPI    string                          `json:"openapi"`
	Info       map[string]string               `json:"info"`
	Servers    []map[string]any                `json:"servers"`
	Security   []map[string][]string           `json:"security"`
	Paths      map[string]map[string]operation `json:"paths"`
	Components components                      `json:"components"`
}

type components struct {
	SecuritySchemes map[string]map[string]string `json:"securitySchemes,omitempty"`
	Responses       map[string]message           `json:"responses,omitempty"`
	Schemas         map[string]*schema           `json:"schemas"`
}

// operation describes one route. Role and Audited are Skep's extensions: the lowest role that may use the route, and
// whether a request leaves an audit record.
type operation struct {
	ID          string             `json:"operationId"`
	Tags        []string           `json:"tags"`
	Summary     string             `json:"summary"`
	Description string             `json:"description"`
	Role        string             `json:"x-role"`
	Audited     bool               `json:"x-audited"`
	Parameters  []parameter        `json:"parameters,omitempty"`
	RequestBody message            `json:"requestBody,omitzero"`
	Responses   map[string]message `json:"responses"`
}

type parameter struct {
	Name        string  `json:"name"`
	In          string  `json:"in"`
	Description string  `json:"description,omitempty"`
	Required    bool    `json:"required,omitempty"`
	Schema      *schema `json:"schema"`
}

// message is a response, or the body of a request.
type message struct {
	Ref         string               `json:"$ref,omitempty"`
	Description string               `json:"description,omitempty"`
	Required    bool                 `json:"required,omitempty"`
	Content     map[string]mediaType `json:"content,omitempty"`
}

type mediaType struct {
	Schema *schema `json:"schema,omitempty"`
	// ItemSchema describes each value of a stream. OpenAPI has that keyword only from version 3.2.
	ItemSchema *schema `json:"x-itemSchema,omitempty"`
}

type schema struct {
	Ref         string `json:"$ref,omitempty"`
	Description string `json:"description,omitempty"`
	// Type is a name or a list of names.
	Type            any                `json:"type,omitempty"`
	Format          string             `json:"format,omitempty"`
	ContentEncoding string             `json:"contentEncoding,omitempty"`
	AnyOf           []*schema          `json:"anyOf,omitempty"`
	Items           *schema            `json:"items,omitempty"`
	Required        []string           `json:"required,omitempty"`
	Properties      map[string]*schema `json:"properties,omitzero"`
	Values          *schema            `json:"additionalProperties,omitempty"`
}
