// Whether a host is this machine. Stateless; thread-safe.
#pragma once

#include <string>

namespace tideline {

// True for loopback, this machine's host name and the addresses of its interfaces. No name is resolved.
bool is_own_host(const std::string& host);

}  // namespace tideline
