package kvv1

// MaxRequestSize is the highest value of a node's max-request-size, in bytes. No cluster accepts a
// larger request.
const MaxRequestSize = 64 << 20
