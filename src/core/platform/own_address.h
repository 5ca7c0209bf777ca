// This machine's addresses. Stateless; thread-safe.
#pragma once

#include <string>
#include <vector>

namespace tideline {

// Of its interfaces, in their order, IPv4 first. Link-local IPv6 addresses are left out: they are of no use without a zone.
std::vector<std::string> own_addresses();
// True for loopback, this machine's host name and the addresses of its interfaces. No name is resolved.
bool is_own_host(const std::string& host);

}  // namespace tideline
