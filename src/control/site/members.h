// Members: the nodes in a site's cluster file, and changes of their addresses. Stateless; thread-safe.
#pragma once

#include <memory>
#include <string>

#include "core/base/address.h"
#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "net/trust/identity.h"

namespace tideline::trust {
class Credentials;
}

namespace tideline::site {

// The text of a cluster file, with another budget on the link between these nodes; 0: none. `file` is for errors.
Result<std::string> with_member_budget(const std::string& text, const std::string& file, const std::string& own_node,
                                       const std::string& name, Bytes bytes);
// The same without that node and its links.
Result<std::string> without_member(std::string text, const std::string& file, const std::string& name);

// kUnauthenticated for a node that the cluster file lacks. That file does not list the other roles, so they pass.
Status check_member(const std::string& cluster_file, const trust::Identity& holder);

// Writes the address into the cluster file, if the node responds there with a valid certificate of its name. Comments and layout
// stay. REQUIRES, here and below: `credentials` is not null.
Status move_member(const std::shared_ptr<trust::Credentials>& credentials, const std::string& cluster_file,
                   const std::string& name, const Address& address, const CancelToken& cancel);

// Moves a member to the host that it was seen at, unless it still responds at its address. A host name stays, and so does the
// loopback address of a tunnel to another machine. Returns whether the member has moved.
Result<bool> follow_member(const std::shared_ptr<trust::Credentials>& credentials, const std::string& cluster_file,
                           const std::string& name, const std::string& host, const CancelToken& cancel);

}  // namespace tideline::site
