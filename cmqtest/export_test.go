package cmqtest

import "github.com/opencmq/cmq/internal/testserver"

// ServerOf gives tests the server behind the public type.
func ServerOf(s *Server) *testserver.Server { return s.server }
