#include "net/access/node_access.h"

#include <filesystem>

#include <fmt/format.h>

#include "core/base/mutex.h"
#include "core/platform/files.h"
#include "core/platform/peer_account.h"
#include "net/access/account.h"
#include "net/authority/folder.h"
#include "net/authority/renewer.h"
#include "net/transport/tls.h"
#include "net/trust/credentials.h"
#include "net/trust/policy.h"

namespace tideline {
namespace {

constexpr std::size_t kAddressBytesMax = 300;

class AccessTrust final : public LinkTrust {
 public:
  explicit AccessTrust(NodeAccess access) : access_(std::move(access)) {}

  // The folder is looked up for each connection, so a running process follows `trust join`.
  Result<std::shared_ptr<trust::Credentials>> credentials() override {
    if (access_.credentials) return access_.credentials;
    TIDELINE_TRY(const std::string folder, account::trust_folder_of(access_.node));
    const MutexLock lock(mutex_);
    if (!opened_ || opened_->folder() != folder) {
      TIDELINE_TRY(opened_, authority::open_renewing(folder));
    }
    return opened_;
  }

  // The file is read for each connection, so a running node follows `watch --join`.
  Result<std::shared_ptr<trust::Credentials>> credentials_for(const Address& server) override {
    if (!access_.credentials) return credentials();
    const std::string folder = authority::file_in(access_.credentials->folder(), fmt::format("../{}", kUplinkFolder));
    const auto node = read_file(authority::file_in(folder, kUplinkNodeFile), kAddressBytesMax);
    if (!node || *node != to_string(server) + "\n") return credentials();
    const MutexLock lock(mutex_);
    if (!uplink_) {
      TIDELINE_TRY(uplink_, trust::Credentials::open(folder));
    }
    return uplink_;
  }

  bool is_plain(int socket, trust::Side side) override {
    if (access_.credentials) return false;
    if (side == trust::Side::kServer) return is_from_owner(socket) || has_peer_in(socket, access_.open_to);
    // A network that was opened for an HTTP client must not take the encryption from admitted machines in it.
    return is_owner_of_listener(socket) || (has_peer_in(socket, access_.open_to) && !account::has_other_machines());
  }

  std::string how_to_admit(trust::Side side, std::string_view node, std::string_view caller_host) override {
    if (access_.credentials) return {};
    const std::string command = fmt::format("`tideline fleet invite {} --listen {}`", node, caller_host);
    if (side == trust::Side::kServer)
      return account::has_other_machines() ? "that machine has not been admitted"
                                           : "if that machine is yours, run " + command + " there";
    if (account::joined_identity())
      return fmt::format("run `tideline fleet invite {}` on the machine that has invited this one", node);
    std::string admit = fmt::format("if that node is new, admit it with {}", command);
    if (account::has_invited()) return admit;
    return admit +
           ". If this machine or account is the new one, run `tideline fleet invite NAME --listen ADDRESS` on that cluster's "
           "gateway, or use "
           "--trust (docs/operate/security.md)";
  }

  // A coordinator may reach this node only through the node on its own machine.
  void note_peer(const std::shared_ptr<trust::Credentials>& own, const trust::Identity& peer, const std::string& host) override {
    if (peer.role == trust::Role::kCaller || peer.role == trust::Role::kNode) authority::note_caller(own, host);
  }

 private:
  const NodeAccess access_;
  Mutex mutex_;
  std::shared_ptr<trust::Credentials> opened_ TIDELINE_GUARDED_BY(mutex_);
  std::shared_ptr<trust::Credentials> uplink_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace

std::unique_ptr<Transport> make_node_transport(const NodeAccess& access, const TcpOptions& options) {
  return make_guarded_transport(std::make_shared<AccessTrust>(access), {.tcp = options});
}

std::shared_ptr<trust::Credentials> shown_credentials(const NodeAccess& access) {
  if (!access.credentials && !account::has_other_machines()) return nullptr;
  const auto opened = AccessTrust(access).credentials();
  return opened ? *opened : nullptr;
}

std::vector<std::string> access_words(const NodeAccess& access) {
  if (std::error_code ignored; access.credentials)
    return {"--trust=" + std::filesystem::absolute(access.credentials->folder(), ignored).string()};
  std::vector<std::string> words;
  for (const IpNetwork& network : access.open_to) words.push_back("--open-to=" + to_string(network));
  return words;
}

}  // namespace tideline
