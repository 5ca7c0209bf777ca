#include "net/access/account_upkeep.h"

#include <utility>

#include "core/base/guard.h"
#include "core/base/log.h"
#include "net/access/account.h"
#include "net/authority/issuer.h"
#include "net/authority/issuer_address.h"
#include "net/authority/own_authority.h"
#include "net/authority/renewer.h"

namespace tideline::account {
namespace {

constexpr std::chrono::seconds kUpkeepPeriod{2};

}  // namespace

Upkeep::Upkeep(const NodeAccess& access) {
  if (access.credentials) return;
  const bool is_started = pool_.post([this] {
    std::string logged;
    for (std::chrono::seconds pause{0}; !stop_.wait_for(pause); pause = kUpkeepPeriod)
      guarded("renewing the account's certificates", [&] {
        const Status polled = poll();
        const std::string trouble = polled ? "" : polled.error().message;
        if (std::exchange(logged, trouble) != trouble && !polled)
          log(LogLevel::kWarning, "certificates cannot be renewed: " + trouble);
      });
  });
  if (!is_started) log(LogLevel::kWarning, "cannot start a thread: certificates are not renewed");
}

Upkeep::~Upkeep() { stop_.cancel(); }

Status Upkeep::poll() {
  if (!joined_ && joined_identity()) {
    TIDELINE_TRY(const std::string joined, joined_folder());
    TIDELINE_TRY(joined_, authority::open_renewing(joined));
  }
  if (!has_invited()) {
    issuer_.reset();
    return {};
  }
  TIDELINE_TRY(const std::string folder, authority::account_trust_folder());
  TIDELINE_TRY(const std::optional<Address> address, authority::read_issuer(folder));
  if (!address || (issuer_ && issuer_->address() == *address)) return {};
  issuer_.reset();
  if (const Status is_own = authority::check_issuer_host(*address); !is_own)
    return with_fix(is_own.error(),
                    "if this machine's address has changed, repeat `tideline fleet invite NAME --listen ADDRESS`");
  // Another process of the account has the port.
  if (!make_tcp_transport({})->listen(*address)) return {};
  TIDELINE_TRY(authority::Authority own, authority::open_own_authority(folder));
  TIDELINE_TRY(issuer_, authority::RunningIssuer::start(std::move(own), *address, {.has_one_node_per_name = true}));
  return {};
}

}  // namespace tideline::account
