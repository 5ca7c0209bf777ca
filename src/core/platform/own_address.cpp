#include "core/platform/own_address.h"

#include <algorithm>
#include <array>
#include <memory>

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <netinet/in.h>

#include "core/base/address.h"
#include "core/platform/host.h"

namespace tideline {

namespace {

std::vector<std::string> interface_addresses() {
  std::vector<std::string> addresses;
  ifaddrs* first = nullptr;
  if (::getifaddrs(&first) != 0) return addresses;
  const std::unique_ptr<ifaddrs, decltype(&::freeifaddrs)> list(first, &::freeifaddrs);
  for (const ifaddrs* entry = first; entry != nullptr; entry = entry->ifa_next) {
    const int family = entry->ifa_addr != nullptr ? entry->ifa_addr->sa_family : AF_UNSPEC;
    const void* address = nullptr;
    if (family == AF_INET) address = &reinterpret_cast<const sockaddr_in*>(entry->ifa_addr)->sin_addr;
    if (family == AF_INET6) address = &reinterpret_cast<const sockaddr_in6*>(entry->ifa_addr)->sin6_addr;
    std::array<char, INET6_ADDRSTRLEN> text{};
    if (address != nullptr && ::inet_ntop(family, address, text.data(), text.size()) != nullptr)
      addresses.emplace_back(text.data());
  }
  return addresses;
}

}  // namespace

std::vector<std::string> own_addresses() {
  std::vector<std::string> addresses = interface_addresses();
  std::erase_if(addresses, [](const std::string& address) { return address.starts_with("fe80:"); });
  return addresses;
}

bool is_own_host(const std::string& host) {
  const std::string name = host_name();
  return is_loopback({.host = host}) || host == name || host.starts_with(name + ".") ||
         std::ranges::count(interface_addresses(), host.substr(0, host.find('%'))) > 0;
}

}  // namespace tideline
