// Package awswire converts between Go structs and the two encodings of AWS's APIs: JSON, and the Query protocol, which has
// form-encoded requests and XML responses.
//
// One struct describes a request or a result in both encodings. The tag "json" has its usual meaning, and omitempty also applies to
// XML. The tag "query" gives the name of a list's items or of a map's entries in the Query protocol, followed for a map by the names of
// the key and the value:
//
//	AttributeNames []string          `query:"AttributeName"`        // AttributeName.1=…
//	Attributes     map[string]string `query:"Attribute,Name,Value"` // Attribute.1.Name=…&Attribute.1.Value=…
//
// These lists and maps are flattened, as in SQS: they have no enclosing element. For those of SNS, the tag begins with the name of the
// enclosing element and a period:
//
//	TagKeys []string `query:"TagKeys.member"` // TagKeys.member.1=…
//
// Fields may be strings, Text, []byte (Base64), booleans,
// int64, structs, and pointers, slices and maps of these. The fields of an embedded struct count as fields of the outer struct.
package awswire
