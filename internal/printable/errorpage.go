package printable

import "regexp"

// errorPage matches what grpc-go appends to the HTTP status of a response that is not gRPC: a
// complaint about its content type, and up to 1 KiB of its body on a second line.
var errorPage = regexp.MustCompile(
	`(; (transport: received unexpected content-type "(\\.|[^"\\])*"|malformed header: missing HTTP content-type))?` +
		`\ndata: "(\\.|[^"\\])*"`)

// OmitErrorPages removes the bodies of HTTP responses, such as a proxy's error page, from a message
// that may quote gRPC errors. It keeps their HTTP statuses and all other text.
func OmitErrorPages(message string) string { return errorPage.ReplaceAllString(message, "") }
