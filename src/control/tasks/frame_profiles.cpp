#include "control/tasks/frame_profiles.h"

#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "models/load/sample_picture.h"
#include "planning/choose/image_cost.h"
#include "runtime/camera/frame_scale.h"

namespace tideline::fleet {

Status add_frame_profiles(FleetProfiles& profiles, std::size_t model, const LoadedModel& loaded,
                          const camera::FrameFormat& format) {
  if (format.width == 0 || !has_image_steps(loaded.chain) || profiles.for_frames.contains({model, format})) return {};
  // A scaled frame is counted as the JPEG that crosses a link. Pixels that stay on their machine cost a little less.
  InputSection::Size size{format.width, format.height};
  if (format.is_scaled) size = camera::scaled_size(*loaded.chain.input, size);
  TIDELINE_TRY(const std::vector<std::byte> frame, synthetic_jpeg(size.width, size.height, format.jpeg_bytes));
  TIDELINE_TRY(ImageCost wanted, image_cost(loaded, frame));
  if (format.jpeg_bytes > 0) wanted.file_bytes = format.jpeg_bytes;
  std::map<std::pair<Bytes, Bytes>, ImageCost> profiled;  // by the bytes of the first two cuts
  std::map<const Profile*, const Profile*> scaled;
  FleetProfiles::ForFrames row;
  for (const Profile* profile : profiles.of[model]) {
    const Profile*& own = scaled[profile];
    if (profile != nullptr && own == nullptr) {
      const auto [cost, is_new] = profiled.try_emplace({profile->cuts[0].bytes, profile->cuts[1].bytes});
      if (is_new) {
        TIDELINE_TRY(cost->second, profiled_image_cost(loaded, *profile));
      }
      own = row.owned.emplace_back(std::make_shared<const Profile>(with_image(*profile, cost->second, wanted))).get();
    }
    row.of.push_back(own);
  }
  profiles.for_frames[{model, format}] = std::move(row);
  return {};
}

}  // namespace tideline::fleet
