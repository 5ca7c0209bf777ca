// ${NAME} in the address of a camera, a broker or an HTTP server stands for a variable of the environment, so that files and
// command lines need not contain passwords (docs/operate/security.md).
//
// Addresses are stored, compared and shown as written. Only the code that opens the connection expands one; parsers never do,
// since they also read what remote callers submit.
//
//   TIDELINE_TRY(const std::string url, with_environment("rtsp://viewer:${DOOR_PASSWORD}@192.0.2.30/stream1"));
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"

namespace tideline {

inline bool has_variables(std::string_view address) { return address.find("${") != std::string_view::npos; }

// The names in `address`, without reading the environment. kInvalidArgument for a "${" that begins no ${NAME}.
// From then on children do not inherit these variables (child_environment.h).
Result<std::vector<std::string>> variables_in(std::string_view address);

// The address to connect to, normalised by url_of(). Values are percent-encoded as far as their place requires: "p@ss" becomes
// "p%40ss" in a password and stays in a query. A variable may also hold a host or a whole address. kInvalidArgument names a
// variable that is unset, empty or more than one line; no error contains a value. Not while another thread changes the
// environment. `also_reserved`: further characters to encode in values that stand in a query or an HTTP path.
Result<std::string> with_environment(std::string_view address, std::string_view also_reserved = "");

}  // namespace tideline
