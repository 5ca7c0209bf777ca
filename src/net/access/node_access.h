// NodeAccess: how a process reaches nodes and training workers, and whom it admits as one (docs/operate/security.md). A value.
//
// With a trust folder, every link is mutual TLS. Otherwise the owner on loopback and the open networks use plain TCP, and all
// other links are mutual TLS with the account's certificates (account.h). No link falls back from one to the other.
//
//   const auto transport = make_node_transport({});
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "core/platform/networks.h"
#include "net/transport/transport.h"

namespace tideline {

namespace trust {
class Credentials;
}

// Beside the trust folders of a site that has joined a server: the one from that server's authority. It is used only towards the
// node whose HOST:PORT is the line in its file.
inline constexpr const char* kUplinkFolder = "uplink";
inline constexpr const char* kUplinkNodeFile = "node.txt";

struct NodeAccess {
  std::shared_ptr<trust::Credentials> credentials = nullptr;  // of a trust folder that the user or a site has set
  std::vector<IpNetwork> open_to = {};                        // ignored with `credentials`
  std::string node = {};                                      // the name that this process listens under; empty: a caller
};

std::unique_ptr<Transport> make_node_transport(const NodeAccess& access, const TcpOptions& options = {});

// The certificate that other machines know this process by, for status and checks. Null while the account has no other machine.
std::shared_ptr<trust::Credentials> shown_credentials(const NodeAccess& access);

// The options that give a child process the same access.
std::vector<std::string> access_words(const NodeAccess& access);

}  // namespace tideline
