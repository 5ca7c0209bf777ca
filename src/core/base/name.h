// Names of what stands in configuration: one grammar everywhere, safe as a file's name, in a log and on a terminal. Nodes and
// callers may also begin with one of . _ -, so their names are no names of files.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace tideline {

// Says it to people: "a name is ...".
inline constexpr std::string_view kNameRule = "1 to 63 of A-Z a-z 0-9 . _ - that begin with a letter or a digit";
bool is_name(std::string_view text);

// Of nodes and callers, on the wire too.
inline constexpr std::string_view kNodeNameRule = "1 to 63 of A-Z a-z 0-9 . _ -";
bool is_node_name(std::string_view text);
// In files. HELLO has no room for the longest one, so that such a node can be planned with and not be called.
inline constexpr std::size_t kClusterNameBytesMax = 64;
inline constexpr std::string_view kClusterNameRule = "1 to 64 of A-Z a-z 0-9 . _ -";
bool is_cluster_name(std::string_view text);
// A name for a file or folder of that node, of no other node, and neither "." nor "..". REQUIRES: is_cluster_name(name).
std::string file_name_of_node(std::string_view name);

}  // namespace tideline
